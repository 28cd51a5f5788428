/**
 * Checks a change of tokens or certificates again before it is retried.
 *
 * Other changes are retried if the `content` of the configuration is still the same. Tokens and certificates are
 * stored outside `content`, so that comparison would not show that the retry overwrites the change of another
 * command.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { isSameContent } from "../../config/agreed.ts";
import type { Change } from "../../placement/changes.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import { UsageError } from "../text/arguments.ts";

/** Throws `UsageError` if a token has this name. */
export function requireFreeName(config: Agreed, name: string): void {
  if (hashOf(config, name) !== undefined) {
    throw new UsageError(`the token ${name} exists; revoke it first, or choose another name`);
  }
}

/**
 * Whether a change that was proposed on top of `base` is already done in `newest`, or still pending. Both
 * configurations must include their tokens and certificates. Fails with `conflict` if another command has changed the
 * same token or the certificates. Throws `UsageError` if the name of a new token has been taken.
 */
export function recheck(
  { tokens = {}, certificates }: Pick<Change, "tokens" | "certificates">,
  { base, newest }: { readonly base: Agreed; readonly newest: Agreed },
): Result<"done" | "pending", Failure> {
  const pending = Object.entries(tokens).filter(([name, grant]) => hashOf(newest, name) !== grant?.hash);
  for (const [name, grant] of pending) {
    if (grant !== null) requireFreeName(newest, name);
    else if (hashOf(newest, name) !== hashOf(base, name)) {
      const message =
        `the token ${name} is revoked, but another command has created a new one of that name; ` +
        "to revoke that one too, repeat this command";
      return fail({ code: "conflict", message });
    }
  }
  const present = newest.certificates ?? [];
  if (certificates === undefined || isSameContent(present, certificates)) {
    return ok(pending.length === 0 ? "done" : "pending");
  }
  if (isSameContent(present, base.certificates ?? [])) return ok("pending");
  const message = "another command has made a new secret meanwhile; use that one, or repeat this command";
  return fail({ code: "conflict", message });
}

function hashOf({ tokens = {} }: Agreed, name: string): string | undefined {
  return Object.hasOwn(tokens, name) ? tokens[name]!.hash : undefined;
}

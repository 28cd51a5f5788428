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
import type { Agreed, Grant } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import { UsageError } from "../text/arguments.ts";

/** Throws `UsageError` if a token has this name. */
export function requireFreeName(config: Agreed, name: string): void {
  if (grantIn(config, name) !== null) {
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
  const pending = Object.entries(tokens).filter(([name, grant]) => !isSame(grantIn(newest, name), grant));
  for (const [name, grant] of pending) {
    const before = grantIn(base, name);
    const now = grantIn(newest, name);
    if (before === null) requireFreeName(newest, name);
    else if (grant !== null && !isSame(before, now)) {
      const message =
        `another command has changed or revoked the token ${name}; see quartet client token list`;
      return fail({ code: "conflict", message });
    } else if (now?.hash !== before.hash) {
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

function grantIn({ tokens = {} }: Agreed, name: string): Grant | null {
  return Object.hasOwn(tokens, name) ? tokens[name]! : null;
}

function isSame(grant: Grant | null, other: Grant | null): boolean {
  return isSameContent({ grant }, { grant: other });
}

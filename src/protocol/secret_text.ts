/** Validates the cluster secret. Error messages never reveal a printable character of the secret. @module */
import { advised, type Problem } from "../base/problem.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { invisibleName } from "../base/typed_text.ts";

const LENGTH_MIN = 16;
const LENGTH_MAX = 1024;

const AROUND = /^[\p{Cc}\p{Cf}\p{Z}]+|[\p{Cc}\p{Cf}\p{Z}]+$/gu;

/**
 * The secret without surrounding invisible characters, or an error. The caller adds the secret's source to
 * the error.
 */
export function parseSecret(text: string): Result<string, Problem> {
  const secret = trimSecret(text);
  const characters = [...secret];
  const index = characters.findIndex((character) => invisibleName(character) !== undefined);
  if (index >= 0) {
    return fail(
      advised(
        `contains ${invisibleName(characters[index]!)} (character ${index + 1})`,
        "a secret is one line of visible characters and plain spaces",
      ),
    );
  }
  const { length } = characters;
  if (length >= LENGTH_MIN && length <= LENGTH_MAX) return ok(secret);
  return fail(advised(`has ${length} characters`, `a secret has ${LENGTH_MIN} to ${LENGTH_MAX}`));
}

/** Removes surrounding white space and invisible characters, such as the line end of a file. */
export function trimSecret(text: string): string {
  return text.replace(AROUND, "");
}

/** Removes surrounding quotes, which `docker run --env-file` keeps as part of the value. */
export function withoutQuotes(text: string): string {
  return /^\s*(["'])(.*)\1\s*$/s.exec(text)?.[2] ?? text;
}

/** A generated secret is this prefix and 64 random hex digits. */
export const SECRET_PREFIX = "quartet-secret.";

/** Whether a secret is too random to be guessed, so that a public certificate may be derived from it. */
export function isGenerated(secret: string): boolean {
  return /^quartet-secret\.[0-9a-f]{64}$/.test(secret);
}

/** Whether a text that was given as something else, such as a path, is long enough to be a secret. */
export function mayBeSecret(text: string): boolean {
  return text.length >= LENGTH_MIN;
}

/** Hides generated secrets and tokens in an error message that repeats what a user has given. */
export function withoutSecrets(message: string): string {
  return message.replace(/(quartet-secret\.|quartet-token\.[\w-]+\.)[0-9a-f]{16,}[\w.]*/g, "$1…");
}

export function problemWithoutSecrets<T extends Problem>(problem: T): T {
  const { message, advice } = problem;
  return { ...problem, message: withoutSecrets(message), ...(advice && { advice: withoutSecrets(advice) }) };
}

/** The cryptography of the handshake. @module */
import { createHash, createHmac, randomBytes } from "node:crypto";
import type { Credentials } from "../config/cluster.ts";
import { type Bearer, parseToken } from "../protocol/rights.ts";
import { SECRET_PREFIX } from "../protocol/secret_text.ts";
import type { Hmac, Keys } from "./handshake.ts";

/** HMAC-SHA256 with this secret, in hex. */
export function hmacOf(secret: string): Hmac {
  return (text) => createHmac("sha256", secret).update(text).digest("hex");
}

/** Returns 32 random hex digits. */
export function drawNonce(): string {
  return randomBytes(16).toString("hex");
}

export function keysOf({ secret, oldSecret }: Credentials): Keys {
  return {
    hmac: secret === undefined ? undefined : hmacOf(secret),
    oldHmac: oldSecret === undefined ? undefined : hmacOf(oldSecret),
  };
}

/** The name and hash of a token; undefined if the text is not a token. */
export function bearerOf(text: string): Bearer | undefined {
  const token = parseToken(text);
  return token && { name: token.name, hash: createHash("sha256").update(token.random).digest("hex") };
}

export function generateSecret(): string {
  return SECRET_PREFIX + randomBytes(32).toString("hex");
}

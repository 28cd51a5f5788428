/** The cryptography of the handshake. @module */
import { createHmac, randomBytes } from "node:crypto";
import type { Hmac } from "./handshake.ts";

/** HMAC-SHA256 with this secret, in hex. */
export function hmacOf(secret: string): Hmac {
  return (text) => createHmac("sha256", secret).update(text).digest("hex");
}

/** Returns 32 random hex digits. */
export function drawNonce(): string {
  return randomBytes(16).toString("hex");
}

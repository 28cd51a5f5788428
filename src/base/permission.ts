/** Runs actions that need a Deno permission, which the application may not have granted. @module */
import { attempt } from "./attempt.ts";

/**
 * The result of an action; undefined if it throws or lacks the permission. Checks the permission first, because Deno
 * would otherwise stop the application at a prompt.
 */
export function ifPermitted<T>(permission: Deno.PermissionDescriptor, action: () => T): T | undefined {
  return attempt(() => Deno.permissions.querySync(permission).state === "granted" ? action() : undefined);
}

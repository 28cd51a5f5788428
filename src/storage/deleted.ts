/**
 * The marker for a removed key. Older tables may still hold a value for the key, so memtables and tables
 * store this marker in place of the value until a compaction reaches the oldest tables.
 * @module
 */

/** Marks a removed key. Compared by identity, because a value may be empty too. */
export const DELETED: Uint8Array = new Uint8Array();

/** Stands for a value that a reader of keys does not need. */
export const UNREAD: Uint8Array = new Uint8Array();

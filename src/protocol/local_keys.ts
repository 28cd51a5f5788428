/** The lines of a cluster file that the agreed configuration lacks, and the advice to keep them. @module */

/** The keys of a cluster file that apply to one machine only, and are never part of the agreed configuration. */
export const LOCAL_KEYS: readonly string[] = [
  "secret",
  "secret_file",
  "old_secret",
  "old_secret_file",
  "tls_certificate",
  "tls_key",
  "tls_authority",
  "http_origins",
];

/** The advice to copy the local keys. They must go at the top, because TOML assigns later lines to the last table. */
export const KEEP_LOCAL_LINES =
  "give the new file mode 600 and the same owner, and copy to its top any of these lines that the old file has";

/** What to do before the output of `config` replaces a cluster file. */
export const KEEP_LOCAL_KEYS: string = `${KEEP_LOCAL_LINES}: ${LOCAL_KEYS.join(", ")}`;

/** The advice for a cluster file that differs from the agreed configuration. */
export const REPLACE_FILE: string =
  `quartet client config prints a file to replace it; first ${KEEP_LOCAL_KEYS}`;

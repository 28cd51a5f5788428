/** A table that the command line and the dashboard can both show. @module */

/** Rows of text, with notes. The texts are not escaped, and may contain control characters or markup. */
export interface Table {
  /** The header comes first. */
  readonly rows: readonly (readonly string[])[];
  /** Sentences below the table. */
  readonly notes?: readonly string[];
}

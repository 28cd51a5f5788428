/** A table that the command line and the dashboard can both show. @module */

/** The texts may contain anything. */
export interface Table {
  /** The header comes first. */
  readonly rows: readonly (readonly string[])[];
  /** Sentences below the table. */
  readonly notes?: readonly string[];
}

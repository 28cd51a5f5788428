/** The help of the commands, as the served manual takes it from the command line. @module */

/** The help of one command. */
export interface CommandHelp {
  /** The command as it is typed, such as `quartet client get`. */
  readonly command: string;
  /** The heading under which the manual lists it. */
  readonly section: string;
  /** What `--help` prints. */
  readonly text: string;
  /** The same page as Markdown. */
  readonly markdown: string;
}

/**
 * Loads the help of all commands. That loads all their code, so a replica does it only for a reader, and in steps with
 * a `pause` between them.
 */
export type LoadHelp = (pause: () => Promise<void>) => Promise<readonly CommandHelp[]>;

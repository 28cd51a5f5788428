/** The types through which the command line passes its help texts to the manual that a replica serves. @module */

/** The help of one command. */
export interface CommandHelp {
  /** The command as it is typed, such as `quartet client get`. */
  readonly command: string;
  /** The heading under which the manual lists the command. */
  readonly section: string;
  /** What `--help` prints. */
  readonly text: string;
  /** The command's help as Markdown. */
  readonly markdown: string;
}

/**
 * Loads the help of all commands. Doing so imports the code of every command, so a replica calls this function only
 * when somebody reads the manual. The function works in steps, and awaits `pause` between them.
 */
export type LoadHelp = (pause: () => Promise<void>) => Promise<readonly CommandHelp[]>;

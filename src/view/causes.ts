/** Groups the problems of a cluster by their causes. @module */

/** One thing that has failed. The texts come from other processes, and may contain anything. */
export interface Cause {
  readonly kind: string;
  /** The replica that has failed, or the ends of the links. */
  readonly replicas: readonly string[];
  /** What has failed. */
  readonly text: string;
  /** What to do. */
  readonly remedy?: string;
  /** What no longer works. An effect of several causes is listed only with the last of them. */
  readonly effects: readonly string[];
}

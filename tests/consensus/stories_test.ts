/** Transcripts of `src/consensus/raft.ts`. @module */
import { assertEquals } from "@std/assert";
import { playTranscript } from "../harness/transcript.ts";
import { GroupByHand } from "./group_by_hand.ts";

/** What each file in `testdata/` shows. */
const STORIES = {
  election: "A leader has the votes of a majority, and a vote is sent when it is on disk",
  split_vote: "After a split vote the next term has a leader",
  rejoining_member: "A member that was partitioned away does not disturb the others when it returns",
  conflict_repair: "A leader goes back a whole term at a time to find the last matching entry",
  reads: "A read waits until a majority has answered a message that was sent after the read arrived",
  spare_follower: "In a group of five, the two slowest followers get several entries in one message",
  snapshot: "A member that needs compacted entries gets a snapshot",
  lost_majority: "A leader that hears no majority steps down",
  broken_connection: "A member whose connection to the leader broke starts an election before the timeout",
  full_disk: "Entries and votes that a full disk refuses are not acknowledged, and are written again",
  removed_member: "A leader may be removed, and a removed member does not count",
  needed_after_removal: "A member whose removal only its own log has can still become leader",
  transfer: "A leader hands over to a member that has its whole log",
  wiped_voter: "A voter that lost its disk returns under a new name, as a learner and then as a voter",
  restart: "A restarted member learns the commit index, even without new writes",
  vote_after_restart: "A member that votes and restarts does not vote again in that term",
  overtaken_vote: "A vote that reaches the disk after its term is over is not sent",
  figure_8: "An entry of an earlier term on a majority of disks is not committed, and may be replaced",
  late_answer: "A late answer proves nothing for a read that arrived after the question was sent",
} as const;

type Story = keyof typeof STORIES;

function fileOf(story: Story): URL {
  return new URL(`testdata/${story}.txt`, import.meta.url);
}

for (const [story, sentence] of Object.entries(STORIES) as [Story, string][]) {
  Deno.test(`${sentence} (${story}.txt)`, () => {
    // Plays the story with several seeds. Why: no transcript may depend on the random election timeouts.
    for (let seed = 0; seed < 5; seed++) {
      const group = new GroupByHand({ seed });
      playTranscript(fileOf(story), (command) => group.run(command));
      assertEquals(group.violations, []);
    }
  });
}

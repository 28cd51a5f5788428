/**
 * Checkpoints: files with all entries of a store, in data directories of format 1. These files are only read,
 * never written.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { Disk, DiskFile } from "../../ports.ts";
import { CorruptionError } from "../corruption.ts";
import { checkFileHeader, FILE_HEADER_BYTES } from "../file_header.ts";
import { FrameReader } from "../log/frame.ts";
import { readAll } from "../transfer.ts";
import { numbersNamed } from "../log/wal.ts";

const CHECKPOINT_PREFIX = "checkpoint-";
/** Bytes of a checkpoint that are read at a time, unless a frame is larger. */
const PART_BYTES = 1024 * 1024;

/** The file name of a checkpoint. */
export function checkpointName(checkpoint: number): string {
  return `${CHECKPOINT_PREFIX}${checkpoint}`;
}

/** The checkpoint numbers in these file names, ascending. */
export function checkpointNumbers(names: readonly string[]): number[] {
  return numbersNamed(names, CHECKPOINT_PREFIX);
}

/** The receiver of a checkpoint's entries. */
export interface CheckpointHandlers {
  onEntry(key: ByteString, value: Uint8Array<ArrayBuffer>): void;
  /** Called after the entries of each frame. */
  onPart(): Promise<void> | undefined;
}

/**
 * Calls `onEntry` for each entry of a checkpoint. Throws `CorruptionError` unless the file is complete and
 * intact.
 *
 * Reads the file in chunks. Why: reading the whole file at once could double the memory needed at startup, so
 * a replica that accepted a write might be unable to restart.
 */
export async function readCheckpoint(
  disk: Disk,
  checkpoint: number,
  on: CheckpointHandlers,
): Promise<void> {
  const file = await disk.open(checkpointName(checkpoint));
  try {
    await readFrames(file, checkpoint, on);
  } finally {
    file.close();
  }
}

async function readFrames(
  file: DiskFile,
  checkpoint: number,
  { onEntry, onPart }: CheckpointHandlers,
): Promise<void> {
  const name = checkpointName(checkpoint);
  const fileBytes = await file.size();
  let part = await readAll(file, PART_BYTES);
  checkFileHeader(name, part, "QCKP");
  let reader = new FrameReader(part, checkpoint);
  /** `begin` is the offset in the file of the chunk `part`, and `at` is the current offset in that chunk. */
  let begin = 0;
  let at = FILE_HEADER_BYTES;
  let count = 0;
  for (let sequence = 1;;) {
    const frame = reader.at(at);
    if (!frame && begin + part.length < fileBytes) {
      // The frame may extend beyond this chunk, so the next chunk starts at the frame. If this chunk already
      // started there, the next chunk is twice as large.
      const bytesMax = at === 0 ? 2 * part.length : PART_BYTES;
      begin += at;
      at = 0;
      part = await readAll(file, bytesMax, begin);
      reader = new FrameReader(part, checkpoint);
      continue;
    }
    const offset = begin + at;
    if (!frame || frame.sequence !== sequence) {
      mark("checkpoint: corruption found");
      throw new CorruptionError({ file: name, offset, ...reader.describe(at, sequence) });
    }
    reader.eachWrite(at, frame, onEntry);
    await onPart();
    count += frame.writeCount;
    if (frame.writeCount === 0) {
      if (frame.syncedUntil === count) return;
      const expected = `${frame.syncedUntil} entries according to the trailer`;
      throw new CorruptionError({ file: name, offset, expected, found: `${count} entries` });
    }
    at += frame.length;
    sequence++;
  }
}

/**
 * Parses the steps of a traced request. Wire format: only append new fields, and never change existing ones.
 * @module
 */
import { isErrorCode } from "../../protocol/error_codes.ts";
import { LEVELS } from "../../protocol/level.ts";
import { TRACE_CHARS_MAX } from "../../protocol/limits.ts";
import type { TraceStep } from "../../protocol/trace.ts";
import {
  flag,
  isCount,
  isFields,
  isName,
  isNameList,
  isOptional,
  isString,
  isVersionName,
  present,
} from "../../protocol/fields.ts";

/** Limit on the steps of one trace. Each step takes more than 16 characters. */
const STEP_COUNT_MAX = TRACE_CHARS_MAX / 16;

/**
 * Parses the steps of a trace; undefined if a step is malformed. Step names from a later version are kept.
 */
export function decodeTrace(input: unknown): readonly TraceStep[] | undefined {
  if (!Array.isArray(input) || input.length > STEP_COUNT_MAX) return undefined;
  const steps: TraceStep[] = [];
  for (const item of input) {
    const step = decodeStep(item);
    if (step === undefined) return undefined;
    steps.push(step);
  }
  return steps;
}

function decodeStep(input: unknown): TraceStep | undefined {
  if (!isFields(input)) return undefined;
  const { at_ms, what, replica, replicas, required, version, deleted, superseded_by, recovering, message } =
    input;
  if (typeof at_ms !== "number" || !isName(what)) return undefined;
  if (!isOptional(replica, isName) || !isOptional(replicas, isNameList)) return undefined;
  if (!isOptional(required, isCount) || !isOptional(version, isVersionName)) return undefined;
  if (!isOptional(superseded_by, isVersionName) || !isOptional(message, isString)) return undefined;
  const level = LEVELS.find((name) => name === input.level);
  return present({
    at_ms,
    what,
    replica,
    replicas,
    level,
    required,
    index: isCount(input.index) ? input.index : undefined,
    term: isCount(input.term) ? input.term : undefined,
    version,
    deleted: flag(deleted),
    superseded_by,
    recovering: flag(recovering),
    code: isErrorCode(input.code) ? input.code : undefined,
    message,
  });
}

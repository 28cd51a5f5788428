#!/usr/bin/env node
/** The command of a package that was installed from git. npm records this path before it builds the package. @module */
import { existsSync } from "node:fs";

const built = new URL("../../dist/npm/bin/quartet.js", import.meta.url);
await import(existsSync(built) ? built.href : "./unbuilt.js");

// Packages that load at their first use. `string-width` builds tables of Unicode, and `picocolors` opens Node's
// stdout, which together take about as long as Deno needs to start. This file is CommonJS, since only `require` can
// load a package within a synchronous function.
let widthOf;

/** @type {(text: string) => number} */
exports.stringWidth = (text) => {
  widthOf ??= require("string-width").default;
  return widthOf(text);
};

const IS_ENABLED = true;
exports.colours = () => require("picocolors").createColors(IS_ENABLED);

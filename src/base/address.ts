/** Parses addresses such as `127.0.0.1:7411` and `[::1]:7411`. @module */

/** The form of an address. The port may still be out of range. */
export const ADDRESS = /^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):[0-9]{1,5}$/;

/** Splits an address without checking it. An IPv6 host loses its brackets. */
export function splitAddress(text: string): { host: string; port: number } {
  const colon = text.lastIndexOf(":");
  return { host: text.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(text.slice(colon + 1)) };
}

/** Whether the text is an address with a port from 1 to 65535. */
export function isAddress(text: string): boolean {
  if (!ADDRESS.test(text)) return false;
  const { port } = splitAddress(text);
  return port >= 1 && port <= 65_535;
}

/** Whether a host is written in numbers, and not as a name. */
export function isIpAddress(host: string): boolean {
  return /^[0-9.]+$|:/.test(host);
}

/** Whether a host is a wildcard address such as `0.0.0.0`, which other members cannot connect to. */
export function isAnyAddress(host: string): boolean {
  return /^(0(\.0){0,3}|\[?[0:]*:[0:]*\]?)$/.test(host);
}

/** Lets a test be small every day, and large in the long run, which sets `QUARTET_FULL=1`. @module */

export function sized<T>(usual: T, full: T): T {
  return Deno.env.get("QUARTET_FULL") ? full : usual;
}

/** The clients that the tests give to the adapters. @module */
import type { KvClient } from "../../../src/client/library/kv_client.ts";

export type Wrap = (client: KvClient) => KvClient;

/** Stands for a program's wrapper. Like many, it fails when it is asked for a symbol. */
export function proxied(client: KvClient): KvClient {
  return new Proxy(client, {
    get(target, name): unknown {
      if (typeof name === "symbol") throw new TypeError(`the wrapper has no ${String(name)}`);
      const member = Reflect.get(target, name);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}

/** Registers a test for a plain client, and one for a wrapped client. */
export function testWithClients(name: string, test: (wrap: Wrap) => Promise<void>): void {
  Deno.test(name, () => test((client) => client));
  Deno.test(`${name} (wrapped client)`, () => test(proxied));
}

// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Role } from "../../lib/model/access/principal.ts";
import { explicitScope } from "../../lib/model/access/scope_defaults.ts";
import { SecuredDaemon, type SecuredDaemonOptions } from "./secured_daemon.ts";

/** A secured daemon, its administrator, and teams whose requests are written as `PUT /vms/…`. */
export async function teamScene(options?: SecuredDaemonOptions) {
  await using held = new AsyncDisposableStack();
  const host = held.use(await SecuredDaemon.start(options));
  const client = held.use(Deno.createHttpClient({ caCerts: [host.authority.certificate] }));
  const userOf = (token: string) => {
    const open = (line: string, body?: unknown, more: Record<string, string> = {}) => {
      const [method = "", path] = line.split(" ");
      const headers = { "authorization": `Bearer ${token}`, "content-type": "application/json", ...more };
      return fetch(host.url + path, { client, method, headers, body: JSON.stringify(body) });
    };
    const send = async (line: string, body?: unknown, more?: Record<string, string>) => {
      const response = await open(line, body, more);
      const { status, headers } = response;
      return {
        status,
        text: await response.text(),
        headers: `${headers.get("warning")} ${headers.get("link")}`,
      };
    };
    const does = async (line: string, body?: unknown, more?: Record<string, string>) => {
      const { status, text } = await send(line, body, more);
      assert.ok(status < 300, `${line}: ${text}`);
      return JSON.parse(text || "null");
    };
    return { open, send, does };
  };
  const admin = userOf(await host.createToken("root", "admin"));
  /** @param scope as it is to be stored, so what it does not list is unrestricted */
  const team = async (name: string, scope: object, role: Role = "operator") => {
    const request = { name, role, expires: Date.now() + 3_600_000, scope: explicitScope(scope, role) };
    return userOf((await admin.does("POST /tokens", request)).token);
  };
  const moved = held.move();
  return { host, admin, team, userOf, [Symbol.asyncDispose]: () => moved.disposeAsync() };
}

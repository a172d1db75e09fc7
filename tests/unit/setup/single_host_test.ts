// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { singleHostSettings } from "../../../lib/setup/daemon_settings.ts";
import { parseSetupArguments } from "../../../lib/setup/setup_arguments.ts";

Deno.test("install takes --web, and an address only with it", () => {
  const parse = (line: string) => parseSetupArguments("install", line.split(" "));
  assert.deepEqual(parse("--address 10.0.0.1 --web"), { kind: "install", web: true, address: "10.0.0.1" });
  for (const line of ["--address=10.0.0.1", "--web --address", "--web --force", "--leases", "web"]) {
    assert.equal(parse(line).kind, "mistake", line);
  }
});

Deno.test("install --web follows the administrator's listen, and refuses settings that defeat it", () => {
  const plan = (text: string) => {
    const { listen, port, problems } = singleHostSettings(text, "10.0.0.1");
    return problems[0]?.what ?? `${listen} ${port}`;
  };
  assert.equal(plan(""), "10.0.0.1:8080 8080");
  assert.equal(plan('listen = ["127.0.0.1:1", "0.0.0.0:443"]'), "undefined 443");
  assert.match(plan('listen = ["127.0.0.1:8080"]'), /listen without this host's address/);
  assert.match(plan('serf-rpc = "none"\ninsecure = true'), /turns HTTPS off/);
  assert.equal(singleHostSettings("").listen, undefined);
});

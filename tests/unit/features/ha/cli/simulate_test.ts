// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readScenario } from "../../../../../lib/features/ha/cli/simulation/read_scenario.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { run } from "../../../../../scripts/command.ts";
import { VIRTXD } from "../../../../support/program.ts";
import { TempDir } from "../../../../support/temp_dir.ts";

Deno.test("virtx simulate runs its own example without a cluster, and fails if a promise is broken", async () => {
  await using home = await TempDir.create();
  const virtx = (args: readonly string[], stdin = "") =>
    run([...VIRTXD, "simulate", ...args], {
      env: { VIRTX_ARGV0: "virtx", HOME: home.path },
      stdin,
      timeoutMs: 300_000,
    });
  const example = await virtx(["-"], (await virtx(["--example"])).stdout);
  assert.equal(example.code, 0, example.stderr);
  assert.match(example.stdout, /^ +2:00 > virt2 loses its power$/m);
  assert.match(
    example.stdout,
    /^db1 is on virt\d, and was down for \d+s\.\n[^]*All promises were kept\.\n$/m,
  );

  const unsafe = "{watchdog: false, hosts: [a, b], vms: [{name: db, host: a}], " +
    "events: [{at: 5, what: sanlock-killed, host: a}]}";
  const broken = await virtx(["-", "-o", "json"], unsafe);
  assert.equal(broken.code, 1);
  assert.ok(
    JSON.parse(broken.stdout).violations.some(({ text }: { text: string }) => text === "db runs on a and b"),
  );
});

function issuesOf(text: string): string[] {
  try {
    readScenario(text, "the test");
  } catch (error) {
    assert.ok(error instanceof VirtxError && error.kind === "invalid");
    return error.issues.map(({ field, message }) => `${field} ${message}`);
  }
  return [];
}

Deno.test("all mistakes of a scenario are told at once, each with its field", () => {
  assert.deepEqual(
    issuesOf(`
      io_timeout: 0
      hosts: [virt1, virt1, all]
      vms: [{name: db, host: virt7, priorty: 1}]
      events:
        - {at: soon, what: power-cut}
        - {at: 1, what: power-cat, host: virt1}
        - {at: 3h, what: guest-crash, vm: db, for: 1m}
        - {at: 1, what: storage-slow, host: all}
        - {at: 1, what: ha-freeze}
    `),
    [
      'hosts[1] must be another name, because "virt1" is taken',
      'hosts[2] must be another name, because "all" is taken',
      'vms[0].priorty is not known (did you mean "priority"?)',
      'vms[0].host must be one of the hosts (did you mean "virt1"?)',
      "io_timeout must be from 1 to 60 seconds",
      "events[0].host is required",
      "events[0].at must be a time in whole seconds, such as 30s or 5m",
      'events[1].what must be an event of the example (did you mean "power-cut"?)',
      "events[2].at must be from 0 to 7200 seconds",
      "events[2].for must be left out for guest-crash",
      "events[3].by is required",
      "events[4].for is required",
    ],
  );
  assert.deepEqual(issuesOf("{}"), ["hosts is required", "vms is required", "events is required"]);
  assert.equal(issuesOf("hosts: [").length, 1);
  assert.equal(issuesOf("").length, 1);
});

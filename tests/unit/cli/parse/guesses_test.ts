// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { flagGroupsOf, UNGROUPED_MAX } from "../../../../lib/cli/help/flag_groups.ts";
import { isDestructive } from "../../../../lib/cli/parse/guesses.ts";
import { parse } from "../../../../lib/cli/parse/parse.ts";
import { suggest } from "../../../../lib/model/suggest.ts";
import { CATALOGUE } from "../../../support/cli_catalogue.ts";

function outcome(line: string) {
  const request = parse(line.split(" "), CATALOGUE);
  if (request.kind === "run") return `runs ${request.command.path.join(" ")}`;
  return request.kind === "mistake" ? request.messages.join() : request.kind;
}

const hintOf = (line: string) => /did you mean "?([^"?]+)/.exec(outcome(line))?.[1];

Deno.test("a habit that can only mean a command that reads runs it", () => {
  const habits = {
    "ls": "vm list",
    "vms": "vm list",
    "hosts": "host list",
    "ps -o json": "vm list",
    "list --tag env=prod": "vm list",
    "vm info web1": "vm get",
    "show web1": "vm get",
    "status": "cluster status",
    "status web1": "vm get",
    "top": "vm top",
    "host info virt1": "host get",
    "vm why web1": "vm diagnose",
    "ip shop": "vm ip",
  };
  for (const [line, command] of Object.entries(habits)) assert.equal(outcome(line), `runs ${command}`, line);
  for (const line of ["start web1", "vm rm web1", "vm destroy web1", "reboot web1", "vm lst"]) {
    assert.match(outcome(line), /did you mean/, line);
  }
});

Deno.test("no misspelled verb leads to a destructive command, and no negated one to its opposite", () => {
  const destructive = new Set(CATALOGUE.all.filter(isDestructive).map(({ path }) => path.join(" ")));
  assert.ok(destructive.has("vm delete") && destructive.has("snapshot revert") && destructive.has("vm kill"));
  for (const { path: [noun, verb, third] } of CATALOGUE.all) {
    if (verb === undefined || third !== undefined) continue;
    for (const typo of [`${verb}x`, `x${verb}`, `${verb.slice(0, -1)}q`]) {
      assert.ok(!destructive.has(hintOf(`${noun} ${typo}`) ?? ""), `${noun} ${typo}`);
    }
    for (const prefix of ["un", "de", "dis", "no-"]) {
      assert.notEqual(hintOf(`${noun} ${prefix}${verb}`), `${noun} ${verb}`, `${noun} ${prefix}${verb}`);
    }
  }
  assert.equal(hintOf("vm strat web1"), "vm start");
  assert.equal(hintOf("host uncorden virt1"), "host uncordon");
});

Deno.test("no flag is suggested for its opposite, and none that destroys for a typo", () => {
  for (const line of ["vm update a --no-autostart", "vm update a --no-deletion-protection"]) {
    assert.equal(hintOf(line), undefined, line);
  }
  assert.equal(hintOf("vm delete a --no-storage"), undefined);
  assert.equal(hintOf("vm delete a --storag"), undefined);
  assert.equal(hintOf("vm update a --notpm"), "--no-tpm");
  assert.equal(suggest("export", ["import"]), undefined);
  assert.equal(suggest("unknwon", ["known", "unknown"]), "unknown");
});

Deno.test("a long list of flags is shown under headings, with each flag once", () => {
  for (const command of CATALOGUE.all) {
    const groups = flagGroupsOf(command);
    const name = command.path.join(" ");
    assert.deepEqual(new Set(groups.flatMap(({ flags }) => flags)), new Set(command.flags), name);
    assert.equal(groups.flatMap(({ flags }) => flags).length, command.flags?.length ?? 0, name);
    for (const { flags } of groups) assert.ok(flags.length <= UNGROUPED_MAX, name);
  }
});

Deno.test("a flag's heading depends on its command", () => {
  const headingOf = (name: string, flag: string) => {
    const groups = CATALOGUE.all.filter(({ path }) => path.join(" ") === name).flatMap(flagGroupsOf);
    return groups.find(({ flags }) => flags.some((one) => one.name === flag))?.heading;
  };
  assert.equal(headingOf("vm create", "user"), "cloud-init");
  assert.equal(headingOf("notify update", "user"), "Mail");
  assert.equal(headingOf("backup target add", "user"), "Access");
  assert.equal(headingOf("backup target add", "timezone"), "Retention");
});

/** By a command that changes a selection: those that show, check or undo what it has done. */
const COUNTERPARTS: Record<string, readonly string[]> = {
  "vm start": ["vm stop", "vm kill", "vm restart", "vm reset", "vm wait", "vm list"],
  "vm pause": ["vm resume"],
  "vm isolate": ["vm reconnect"],
  "vm tag": ["vm update"],
  "vm modernize": ["vm update"],
  "vm sparsify": ["vm disks"],
  "vm secure-boot enroll": ["vm secure-boot list"],
  "vm backup": ["backup list", "backup verify"],
  "ha enable": ["ha disable"],
  "snapshot create": ["snapshot list", "snapshot revert", "snapshot delete", "snapshot update"],
};

const WITHOUT_COUNTERPART = {
  "the same command undoes it": ["vm migrate", "vm replicate", "vm switchover", "vm hand-over"],
  "a selector finds no deleted VM; trash restore takes several names": ["vm delete"],
  "the next backup undoes it": ["backup untrack"],
};

Deno.test("a command takes a selector wherever its counterpart does", () => {
  const selecting = CATALOGUE.all
    .filter(({ flags = [] }) => flags.some(({ name }) => name === "selector"))
    .filter(({ path, arguments: args = [] }) => path.join(" ") === "vm list" || args[0]?.kind === "vm")
    .map(({ path }) => path.join(" "));
  const expected = [...Object.entries(COUNTERPARTS).flat(2), ...Object.values(WITHOUT_COUNTERPART).flat()];
  assert.deepEqual(new Set(selecting), new Set(expected));
});

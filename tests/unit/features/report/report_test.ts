// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Ask, gatherFacts } from "../../../../lib/features/report/client/facts.ts";
import { reportPage } from "../../../../lib/features/report/model/page.ts";
import { buildReport } from "../../../../lib/features/report/model/report.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const NOW = 1_000_000;
const vm = crypto.randomUUID();
const NONE = { items: [] };
const DOWN = new VirtxError("timeout", "no answer");

function backup(taken: number, more = {}) {
  return { vm, pool: "/vms", taken, flaw: "", vmdef: SMALL_VMDEF, disks: [SMALL_VMDEF.osdisk], ...more };
}

function target(more: object, backups: object[] = [{ taken: 20, state: "complete" }]) {
  return {
    "GET /backup-targets": { items: [{ name: "far", ...more }] },
    "GET /backup-targets/{name}/backups": { items: backups.map((one) => ({ vm, job: "", ...one })) },
  };
}

function vault(held: object) {
  return {
    "GET /vaults": { items: [{ name: "cellar", role: "vault", state: "ok" }] },
    "GET /vaults/{name}/vms": held,
  };
}

async function reportOf(answers: Readonly<Record<string, unknown>>, name = "web") {
  const all: Readonly<Record<string, unknown>> = {
    "GET /oidc": new VirtxError("not_found", "SSO is off"),
    "GET /login/policy": { second_factor: false },
    ...answers,
  };
  const ask =
    ((route: string) =>
      all[route] instanceof Error ? Promise.reject(all[route]) : Promise.resolve(all[route] ?? NONE)) as Ask;
  return buildReport(await gatherFacts(ask, { now: NOW, hosts: ["virt1"], vms: [{ uuid: vm, name }] }));
}

/** As "newest, immutable". */
async function copiesOf(answers: Readonly<Record<string, unknown>>): Promise<string> {
  const { newest, immutable } = (await reportOf(answers)).vms[0] ?? assert.fail();
  return [newest, immutable].map(({ status, latest }) => latest ? `${latest.kind} ${latest.taken}` : status)
    .join(", ");
}

Deno.test("the report counts only vaults and confirmed locks as out of reach", async () => {
  const local = { "GET /backups": { items: [backup(30, { protected: true })] } };
  const replica = { "GET /replicas": { items: [{ uuid: vm, role: "source", remote: "b", synced: 40 }] } };
  assert.equal(await copiesOf({}), "none, none");
  assert.equal(await copiesOf({ ...local, ...replica, ...target({}) }), "replica 40, none");
  assert.equal(
    await copiesOf({ ...local, ...target({ lockdays: 30, lockeduntil: NOW + 1 }) }),
    "backup 30, off-site 20",
  );
  assert.equal(await copiesOf(target({ lockdays: 30, lockeduntil: NOW - 1 })), "off-site 20, unknown");
  assert.equal(await copiesOf(target({ appendonly: true })), "off-site 20, unknown");
  assert.equal(
    await copiesOf(vault({ time: 50, items: [{ vm, taken: 10, tested: 0 }] })),
    "vault 10, vault 10",
  );
  assert.equal(await copiesOf(vault({ time: 50, items: [{ vm, taken: 0, tested: 0 }] })), "none, none");
});

Deno.test("the report leaves out backups that are damaged, suspect or partial", async () => {
  const items = [
    backup(1),
    backup(2, { flaw: "gone" }),
    backup(3, { doubt: "differs" }),
    backup(4, { disks: [] }),
  ];
  assert.equal(await copiesOf({ "GET /backups": { items } }), "backup 1, none");
});

Deno.test("the report says unknown, not none, where a place has not answered", async () => {
  assert.equal(await copiesOf({ "GET /backups": { items: [], missing: ["/vms/ds/nas"] } }), "unknown, none");
  assert.equal(await copiesOf({ "GET /replicas": DOWN }), "unknown, none");
  assert.equal(await copiesOf({ "GET /vaults": DOWN }), "unknown, unknown");
  assert.equal(await copiesOf(vault({ time: 0, items: [] })), "unknown, unknown");
  assert.equal(
    await copiesOf({ ...target({}), "GET /backup-targets/{name}/backups": DOWN }),
    "unknown, none",
  );
  const { vms, notes } = await reportOf({ "GET /backups": DOWN, "GET /tokens": DOWN });
  assert.equal(vms[0]?.drill.status, "unknown");
  assert.deepEqual(notes, ["Unknown: backups: no answer.", "Unknown: tokens: no answer."]);
});

Deno.test("the report has the latest drill of any place, also a failed one", async () => {
  const { vms } = await reportOf({
    "GET /backups": { items: [backup(1, { test: { time: 5, passed: true } })] },
    ...vault({ time: 50, items: [{ vm, taken: 1, tested: 9, passed: false }] }),
  });
  assert.deepEqual(vms[0]?.drill.latest, { place: "cellar", time: 9, passed: false });
});

Deno.test("the report lists valid tokens, certificates, SSO and root as logins without a second factor", async () => {
  const token = (name: string, more = {}) => ({ name, role: "admin", expires: NOW + 1, ...more });
  const { logins } = await reportOf({
    "GET /tokens": {
      items: [
        token("ci", { team: "blue" }),
        token("old", { expires: 1 }),
        token("proxy", { certificate: "ab" }),
      ],
    },
    "GET /login/policy": { second_factor: true },
    "GET /oidc": { issuer: "https://sso.example" },
  });
  assert.deepEqual(
    logins.map(({ kind, scope, browser, secondFactor }) => [kind, scope, browser, secondFactor].join()),
    [
      "token,team blue,no,no",
      "certificate,all,yes,no",
      "sso,by group,yes,unknown",
      "host,all,yes,unknown",
    ],
  );
});

Deno.test("the printed page keeps a VM's name as text", async () => {
  const page = reportPage(await reportOf({}, "<script>&"));
  assert.ok(page.includes("<td>&#60;script&#62;&#38;</td>") && !page.includes("<script"));
});

Deno.test("the report does not rule out a remote's trash, unless this cluster's users are admins there", async () => {
  const statusWith = async (remote: object) =>
    (await reportOf({
      "GET /replicas": { items: [{ uuid: vm, role: "source", remote: "b", synced: 40 }] },
      "GET /remotes": { items: [{ name: "b", ...remote }] },
    })).vms[0]?.immutable.status;
  assert.equal(await statusWith({ peertrashdays: 0 }), "none");
  assert.equal(await statusWith({ peertrashdays: 14 }), "unknown");
  assert.equal(await statusWith({ state: "unreachable" }), "unknown");
  assert.equal(await statusWith({ peertrashdays: 14, peershare: "admin" }), "none");
});

Deno.test("the report lists the users of a remote as a login, unless a second factor is required", async () => {
  const remotes = { "GET /remotes": { items: [{ name: "b", share: "operator" }, { name: "c" }] } };
  const loginsWith = async (second_factor: boolean) =>
    (await reportOf({ ...remotes, "GET /login/policy": { second_factor } })).logins
      .filter(({ kind }) => kind === "remote").map(({ name, role }) => `${name} ${role}`);
  assert.deepEqual(await loginsWith(false), ["b operator"]);
  assert.deepEqual(await loginsWith(true), []);
});

Deno.test("an off-site backup counts only if it is known to have all disks", async () => {
  const locked = (...backups: object[]) => copiesOf(target({ lockdays: 30, lockeduntil: NOW + 1 }, backups));
  const deficient = [{ taken: 21, state: "partial" }, { taken: 22, state: "suspect", job: "night" }];
  assert.equal(await locked(...deficient), "none, none");
  assert.equal(await locked({ taken: 20, state: "complete" }, ...deficient), "off-site 20, off-site 20");
  assert.equal(await locked({ taken: 20, job: "night" }), "off-site 20, off-site 20");
  assert.equal(await locked({ taken: 20 }), "unknown, unknown");
});

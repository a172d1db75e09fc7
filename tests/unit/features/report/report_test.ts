// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Ask, gatherFacts } from "../../../../lib/features/report/client/facts.ts";
import { reportPage } from "../../../../lib/features/report/model/page.ts";
import { buildReport } from "../../../../lib/features/report/model/report.ts";
import { copyText, loginText, summaryText } from "../../../../lib/features/report/model/texts.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const NOW = 1_000_000;
const vm = crypto.randomUUID();
const NONE = { items: [] };
const REPLICA = { uuid: vm, role: "source", remote: "b", synced: 40, atremote: "present" };
const DOWN = new VirtxError("timeout", "no answer");

function backup(taken: number, more = {}) {
  return { vm, pool: "/vms", taken, flaw: "", vmdef: SMALL_VMDEF, disks: [SMALL_VMDEF.osdisk], ...more };
}

function target(more: object, backups: object[] = [{ taken: 20, state: "complete", lacks: [] }]) {
  return {
    "GET /backup-targets": { items: [{ name: "far", ...more }] },
    "GET /backup-targets/{name}/backups": { items: backups.map((one) => ({ vm, job: "", ...one })) },
  };
}

function vault(held: object) {
  return {
    "GET /vaults": { items: [{ name: "cellar", role: "vault", state: "ok" }] },
    "GET /vaults/{name}/vms": { detailed: true, ...held },
  };
}

async function reportOf(answers: Readonly<Record<string, unknown>>, name = "web", hosts = ["virt1"]) {
  const all: Readonly<Record<string, unknown>> = {
    "GET /oidc": new VirtxError("not_found", "SSO is off"),
    "GET /login/policy": { second_factor: false },
    ...answers,
  };
  const ask =
    ((route: string) =>
      all[route] instanceof Error ? Promise.reject(all[route]) : Promise.resolve(all[route] ?? NONE)) as Ask;
  return buildReport(await gatherFacts(ask, { now: NOW, hosts, vms: [{ uuid: vm, name }] }));
}

/** As "newest, immutable". */
async function copiesOf(answers: Readonly<Record<string, unknown>>): Promise<string> {
  const { newest, immutable } = (await reportOf(answers)).vms[0] ?? assert.fail();
  return [newest, immutable].map(({ status, latest }) =>
    status === "found" ? `${latest?.kind} ${latest?.taken}` : status
  )
    .join(", ");
}

Deno.test("the report counts only vaults and confirmed locks as out of reach", async () => {
  const local = { "GET /backups": { items: [backup(30, { protected: true })] } };
  const replica = { "GET /replicas": { items: [REPLICA] } };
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

Deno.test("the report counts a replica only if its remote has it and its age is known", async () => {
  const cases = [
    [{ atremote: "absent" }, "none, none"],
    [{ atremote: "unknown" }, "unknown, none"],
    [{ synced: 0 }, "unknown, none"],
    [{ synced: 0, atremote: "absent" }, "none, none"],
  ] as const;
  for (const [more, expected] of cases) {
    assert.equal(await copiesOf({ "GET /replicas": { items: [{ ...REPLICA, ...more }] } }), expected);
  }
});

Deno.test("the report says unknown where only another host may have backups", async () => {
  const path = "/vms/ds/own";
  const pools = (kind: string, ...healths: string[]) => ({
    items: [{ path, kind, hosts: healths.map((health) => ({ health })) }],
    missing: [],
  });
  const ofAnotherVm = { items: [backup(1, { vm: crypto.randomUUID(), pool: path })] };
  const cases = [
    [pools("nfs", "ok", "ok"), NONE, "none"],
    [pools("nfs", "ok", "not_mounted"), NONE, "unknown"],
    [pools("local", "ok"), NONE, "unknown"],
    [pools("local", "ok"), ofAnotherVm, "none"],
    [pools("local", "ok", "ok"), ofAnotherVm, "unknown"],
    [{ items: [], missing: [{ name: "virt2" }] }, NONE, "unknown"],
    [DOWN, NONE, "unknown"],
  ] as const;
  for (const [storage, backups, status] of cases) {
    const answers = { "GET /storage": storage, "GET /backups": backups };
    const { newest, drill } = (await reportOf(answers, "web", ["virt1", "virt2"])).vms[0] ?? assert.fail();
    assert.deepEqual([newest.status, drill.status], [status, status], JSON.stringify(storage));
  }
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
        token("ci", { team: "blue", role: "operator" }),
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
      "GET /replicas": { items: [REPLICA] },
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
  assert.equal(
    await locked({ taken: 20, state: "complete", lacks: [] }, ...deficient),
    "off-site 20, off-site 20",
  );
  assert.equal(await locked({ taken: 20, state: "complete", job: "night" }), "unknown, unknown");
  assert.equal(await locked({ taken: 20 }), "unknown, unknown");
});

const DATA = { ...SMALL_VMDEF.osdisk, path: "/vms/ds/data.qcow2" };
const PARTIAL = { vmdef: { ...SMALL_VMDEF, disks: [DATA] } };
const SKIPPING = { vmdef: { ...SMALL_VMDEF, disks: [{ ...DATA, skip_backup: true }] } };

/** The whole report, without times. */
async function claimsOf(answers: Readonly<Record<string, unknown>>): Promise<string> {
  const report = await reportOf(answers);
  const { newest, immutable, drill } = report.vms[0] ?? assert.fail();
  return [
    summaryText(report),
    `newest: ${copyText(newest, String)}`,
    `out of reach: ${copyText(immutable, String)}`,
    `drill: ${drill.latest?.passed ?? drill.status}`,
    ...report.logins.map((login) => `${loginText(login)}: web ${login.browser}`),
    ...report.notes,
  ].join("\n");
}

Deno.test("each claim of the report changes when it is made false", async () => {
  const held = (more: object = {}, item: object = {}) =>
    vault({ time: 50, expires: NOW, items: [{ vm, taken: 10, tested: 9, passed: true, ...item }], ...more });
  const local = (more: object) => ({ "GET /backups": { items: [backup(30, more)] } });
  const token = (more: object) => ({
    "GET /tokens": { items: [{ name: "ci", role: "operator", expires: 0, by: "ada", ...more }] },
  });
  const user = (state: string) => ({ "GET /users": { items: [{ name: "ada", role: "admin", state }] } });
  const vaults = (more: object) => ({
    "GET /vaults": { items: [{ name: "cellar", role: "vault", ...more }] },
  });
  const locked = (one: object) => ({
    "GET /vaults": NONE,
    ...target({ lockdays: 30, lockeduntil: NOW + 1 }, [{ taken: 30, state: "complete", ...one }]),
  });
  const replica = (more: object) => ({
    "GET /replicas": { items: [{ ...REPLICA, ...more }] },
  });
  const truth = {
    ...local({}),
    ...held(),
    ...token({}),
    ...user("active"),
    "GET /login/policy": { second_factor: true },
  };
  const before = await claimsOf(truth);
  assert.equal(
    before,
    [
      "VMs with a copy that no credential of this cluster can delete: 1 of 1.",
      "newest: 30, backup /vms",
      "out of reach: 10, vault cellar",
      "drill: true",
      "token ci: web no",
      "key of vault cellar: web no",
      "root on any host: web yes",
      'members of any host\'s group "virtx": web yes',
      "Vault cellar is shown as it reported at 1970-01-01 00:00 UTC.",
    ].join("\n"),
  );
  const incomplete = (complete: number) => ({ incomplete: { taken: 10, lacks: [DATA.path], complete } });
  const cases: readonly (readonly [object, RegExp])[] = [
    [local({ flaw: "gone" }), /newest: 10, vault cellar$/m],
    [local({ doubt: "differs" }), /newest: 10, vault cellar$/m],
    [local(SKIPPING), /newest: 30, backup .vms, skips .*data.qcow2$/m],
    [local(PARTIAL), /newest: 10, .* lacks .*data.qcow2$/m],
    [local({ omitted_files: [{ element: "pstore", path: "/p" }] }), /newest: 10, .* lacks .p$/m],
    [held({}, incomplete(0)), /0 of 1. For 1, such copies lack disks.*reach: incomplete: 10, .*data.qcow2/s],
    [held({}, incomplete(5)), /1 of 1. For 1 of those, .*reach: 5, vault cellar; 10, .*data.qcow2/s],
    [held({}, { taken: 0 }), /0 of 1.\n.*reach: none/s],
    [held({ expires: NOW - 1 }), /0 of 1. For 1, that is unknown.*Unknown: vault cellar last reported/s],
    [held({ expires: 0, items: [] }), /reach: unknown$/m],
    [held({ more: true, items: [] }), /reach: unknown$/m],
    [held({ detailed: false }), /reach: unknown; perhaps 10.*does not report skipped disks/s],
    [{ ...held({ detailed: false }, { taken: 30 }), ...local(PARTIAL) }, /reach: incomplete: 30/],
    [{ ...held({}, incomplete(0)), ...local(SKIPPING) }, /1 of 1.\n.*reach: 10, vault cellar, skips/s],
    [held({ detailed: false }, { taken: 30 }), /reach: 30, vault cellar$/m],
    [held({}, { passed: false }), /drill: false/],
    [locked({ lacks: [DATA.path] }), /0 of 1. For 1, such copies lack disks/],
    [{ ...locked({}), ...local(PARTIAL) }, /reach: incomplete: 30, off-site far/],
    [{ ...locked({}), ...local(SKIPPING) }, /reach: 30, off-site far, skips/],
    [replica({ difference: "disk 0" }), /newest: 30, backup.*failed their verification/s],
    [token({ role: "admin" }), /token ci: web yes/],
    [token({ name: "ui-root-1", by: "local" }), /token ui-root-1: web yes/],
    [{ "GET /login/policy": { second_factor: false } }, /token ci: web yes/],
    [{ "GET /login/policy": DOWN }, /token ci: web unknown.*Unknown: login policy/s],
    [user("invited"), /invitation or reset of ada: web yes/],
    [{ "GET /users": DOWN }, /Unknown: users/],
    [{ "GET /cluster/invitations": { items: [{ expires: NOW + 1 }] } }, /join token until 1970.*: web yes/],
    [{ "GET /cluster/invitations": DOWN }, /Unknown: join tokens/],
    [vaults({ state: "ok", invited: NOW + 1 }), /key of vault cellar.*invitation of vault cellar/s],
    [vaults({ state: "invited" }), /token ci: web no\ninvitation of vault cellar/],
    [{ "GET /remotes": { items: [{ name: "b", state: "online" }] } }, /key of remote b/],
    [{ "GET /remotes": { items: [{ name: "b", state: "invited" }] } }, /invitation of remote b/],
    [{ "GET /tokens": new VirtxError("unimplemented", "no CA") }, /anyone who reaches a host's API/],
  ];
  for (const [change, expected] of cases) {
    assert.doesNotMatch(before, expected);
    assert.match(await claimsOf({ ...truth, ...change }), expected);
  }
  assert.equal(
    await claimsOf({ ...truth, ...user("expired"), ...vaults({ state: "ok", invited: 1 }) }),
    before,
  );
});

Deno.test("the report shows the rules for logins, and the ways in that they close", async () => {
  const claims = async (policy: object) => {
    const { logins, loginRules } = await reportOf({
      "GET /login/policy": policy,
      "GET /oidc": { issuer: "https://id.example.org" },
      "GET /tokens": { items: [{ name: "ci", role: "admin", expires: 0, by: "ada" }] },
    });
    const ways = logins.filter(({ kind }) => kind !== "host").map(({ kind, browser }) =>
      `${kind}:${browser}`
    );
    return [...loginRules.map(({ state }) => state), ...ways].join(" ");
  };
  assert.equal(
    await claims({ second_factor: true, sso_second_factor: [] }),
    "on off off off token:yes sso:yes",
  );
  const all = { second_factor: true, reauthentication: true, strict_codes: true, sso_second_factor: ["mfa"] };
  assert.equal(await claims(all), "on on on on token:no");
  assert.equal(await claims({ ...all, second_factor: false }), "off on on on token:yes");
  assert.equal(await claims(DOWN), "unknown unknown unknown unknown token:yes sso:yes");
});

// SPDX-License-Identifier: GPL-2.0-or-later
/** Scripts and data of earlier releases still work. If not, fix the product, never the recordings. */
import assert from "node:assert/strict";
import type { VmListItem } from "../../lib/model/api.gen.ts";
import { COMPAT_VERSIONS } from "../../lib/model/compat.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { LIFTED_REFUSALS, SUCCEEDING_TODAY } from "../support/releases/day_lines.ts";
import { FIRST_RELEASE, isSince, RECORDINGS, recordings } from "../support/releases/recordings.ts";
import { covers, deskOf, type Exchange, replay, SESSION_FLAGS } from "../support/releases/session.ts";
import { lostValues } from "../support/releases/shape.ts";
import { CREATE, openState, type StoredState } from "../support/releases/stored_state.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { untilJoined } from "./support/leased_lab.ts";
import { TestLab } from "./support/test_lab.ts";
import { TwoSites } from "./support/two_sites.ts";

/** What follows from the daemon's start, or from the time, inode and allocation of an unpacked file. */
const NOT_STORED = /\.(since|added) is "|\.files\.0\.state is "foreign"|^\$\.size is /;

const AUDIT_COPIES = "/vms/.virtxd/audit";

/** The listener settings of the first release, on a host without certificates. */
async function listensAsBefore(desk: CliHost): Promise<void> {
  await desk.cluster.killDaemon(1);
  await desk.must("mkdir -p /run/virtxd/alone/ds");
  const cases = [
    ["--listen 127.0.0.1:8080", true],
    ["--socket none --compat 0.1", true],
    ["--socket none", false],
    ["--compat 0.1", false],
  ] as const;
  for (const [flags, isOpen] of cases) {
    const argv = `virtxd --serf-rpc none --libvirt-uri test:///default ${flags}`.split(" ");
    const env = { VIRTX_TEST_ROOT: "/run/virtxd/alone" };
    await using daemon = await HostProcess.spawn(desk.host, argv, { log: flags.replace(/\W/g, ""), env });
    await until(`virtxd ${flags} to start`, () => daemon.output.includes('"ready"') || undefined, 60_000);
    assert.equal((await desk.sh("curl -fs 127.0.0.1:8080/vms")).code === 0, isOpen, flags);
    if (flags === "--socket none") assert.match(daemon.output, /the API is off/);
    else await desk.must("virtx vm list --compat 0.1");
    assert.equal(daemon.output.includes("every local user controls all VMs"), isOpen, flags);
  }
}

/** The stored formats that 0.4.0 has added. */
async function opensFormatsOfFourth(
  t: Deno.TestContext,
  must: (line: string) => Promise<string>,
  { recordedAt }: StoredState,
): Promise<void> {
  await t.step("a private token sees only its VMs, and a protected VM stays", async () => {
    const listed = await must("curl -sSk --oauth2-bearer $(cat hidden.token) https://127.0.0.1:8080/vms");
    assert.deepEqual(JSON.parse(listed).items.map(({ fields }: VmListItem) => fields.name), ["layered"]);
    assert.match(await must("! virtx vm delete named --yes 2>&1"), /protect/);
  });

  await t.step("the history has its points, and the stack its members", async () => {
    const history = await must(
      "curl -sS --unix-socket /run/virtxd/virtxd.sock localhost/cluster/history?range=hour",
    );
    const { ts, hosts } = JSON.parse(history);
    assert.ok(ts.some((time: number, at: number) => time <= recordedAt && hosts[at] === 1), history);
    await must("echo '{kind: stack, name: shop}' > shop.yaml");
    assert.match(await must("virtx apply shop.yaml --prune --yes -o json"), /"name": "pruned"/);
  });

  await t.step("the trash undoes a restore, and has UEFI variables and TPM state", async () => {
    await must("has undone 0 8 && virtx trash restore undone --yes && has undone 0 9");
    await must("virtx trash restore secure && sha256sum -c secure.sums");
  });

  await t.step("a replica is promoted, and a replicated VM does not start unasked", async () => {
    assert.match(await must("! virtx vm start sent 2>&1"), /confirm-down/);
    await must("virtx replica promote received --confirm-down --no-start --yes && has received 0 11");
  });
}

/** The stored formats that 0.5.0 has added. */
async function opensFormatsOfFifth(
  t: Deno.TestContext,
  must: (line: string) => Promise<string>,
  { recordedAt, hostUuid }: StoredState,
): Promise<void> {
  await t.step("an unfinished live restore pins its backup, and returns from the trash", async () => {
    assert.match(await must("! virtx backup delete large --all --yes 2>&1"), /streamed/);
    await must("virtx trash restore streamed");
  });

  await t.step("user-data is decrypted, and a kept disk goes to the next VM of its name", async () => {
    await must("virtx vm start custom && grep -q recorded-document /vms/ds/ci/*/seed.iso");
    await must("virtx vm kill custom --yes");
    await must(`${CREATE} keeper --disk size=1MiB,name=data,keep=yes && has keeper 0 13 2`);
  });

  await t.step("a snapshot has its definition, TPM state and retained disk", async () => {
    await must("virtx snapshot revert reshaped before --definition --yes");
    await must("has reshaped 0 14 2 && sha256sum -c reshaped.sums");
    const definition = await must("virtx vm export reshaped");
    assert.match(definition, /64MiB/);
    assert.doesNotMatch(definition, /uefi/);
  });

  await t.step("compressed and folded backups restore", async () => {
    await must("virtx backup restore folded --name flat && has flat 0 20 && has flat 1 21 && has flat 2 22");
  });

  await t.step("a deleted VM gets its HA back, and apply restores what it has pruned", async () => {
    await must("virtx trash restore missed");
    await must(`until virtx ha status -o json | grep '"priority": 9'; do sleep 1; done`);
    await must("virtx apply blog.yaml && has dropped 0 16");
  });

  await t.step("an import is not repeated, and an adoption is undone", async () => {
    await must("virtx import run plan.yaml --yes && has mail 0 12");
    await must("has adopted 0 1 && virtx storage adopt /var/lib/libvirt/images --undo --yes");
    assert.match(await must("virsh domblklist adopted"), /\/var\/lib\/libvirt\/images\/adopted\.img$/m);
  });

  await t.step("a VM at a remote keeps its name, and returns to its former path", async () => {
    assert.match(await must(`! ${CREATE} departed 2>&1`), /remote "b"/);
    await must("virtx replica promote departed --confirm-down --no-start --yes && has departed 0 17");
    assert.equal(await must("disk departed"), "/vms/ds/own-place.qcow2\n");
  });

  await t.step("the memory history has its points, and the copy of the audit log continues", async () => {
    const history = await must(
      `curl -sS --unix-socket /run/virtxd/virtxd.sock localhost/hosts/${hostUuid}/history?range=hour`,
    );
    const { ts, memoryinuse } = JSON.parse(history);
    assert.ok(ts.some((time: number, at: number) => time <= recordedAt && memoryinuse[at] > 0), history);
    await must(`until grep -rq '"flat"' ${AUDIT_COPIES}; do sleep 1; done`);
    assert.equal(await must(`ls ${AUDIT_COPIES} | wc -l`), "1\n");
  });

  await t.step("the live restore finishes", async () => {
    await must("while ls /vms/ds/.virtxd/streams/*; do sleep 1; done");
    await must("virtx backup delete large --all --yes && qemu-io -r -c 'read -P 15 0 24M' $(disk streamed)");
  });
}

const SESSIONS = recordings<readonly Exchange[]>("session.json");
for (const [at, [release, session]] of SESSIONS.entries()) {
  const isFirst = release === FIRST_RELEASE;
  // A replay takes minutes, so none is repeated.
  if (!isFirst && SESSIONS.slice(at + 1).some(([, later]) => covers(later, session))) continue;
  Deno.test(`a script for ${release} gets its exit codes, JSON, columns and metrics`, async () => {
    await using lab = await TestLab.up({ hosts: 2, sanlock: !isFirst });
    const args = [...SESSION_FLAGS, ...isFirst ? ["--compat", "0.1"] : []];
    await using cluster = await LabCluster.start(lab, { args });
    if (!isFirst) await untilJoined(cluster);
    const desk = await CliHost.set(cluster);
    assert.deepEqual(await replay(desk, session, isFirst ? "export VIRTX_COMPAT=0.1; " : ""), []);
    if (isFirst) await listensAsBefore(desk);
  });
}

const SITES = recordings<readonly Exchange[]>("sites.json", "0.4.0");
for (const [at, [release, session]] of SITES.entries()) {
  if (SITES.slice(at + 1).some(([, later]) => covers(later, session))) continue;
  Deno.test(`a script for ${release} replicates, switches over and fails back`, async () => {
    await using sites = await TwoSites.up();
    assert.deepEqual(await replay(deskOf(sites), session), []);
  });
}

function succeeding(day: readonly Exchange[], lines: readonly string[] = []): readonly Exchange[] {
  return day.map((call) => lines.includes(call.line) ? { ...call, code: 0 } : call);
}

const DAYS = recordings<readonly Exchange[]>("day.json").map(([release, recorded]) => {
  const day = succeeding(recorded, LIFTED_REFUSALS);
  return { release, day, today: succeeding(day, SUCCEEDING_TODAY[release]) };
});
for (const [at, { release, day, today }] of DAYS.entries()) {
  const own = COMPAT_VERSIONS.find((version) => release.startsWith(`${version}.`));
  if (own) testDay(release, day, own);
  const isCovered = DAYS.slice(at + 1).some((later) => covers(later.today, today));
  if (isSince(release, "0.3.0") && !isCovered) testDay(release, today, "none");
}

function testDay(release: string, day: readonly Exchange[], compat: string): void {
  Deno.test(`a scoped token and a script of ${release} get their results with --compat ${compat}`, async () => {
    await using lab = await TestLab.up({ hosts: 1, certified: true });
    await using cluster = await LabCluster.start(lab, { args: ["--compat", compat] });
    const desk = await CliHost.set(cluster);
    assert.deepEqual(await replay(desk, day, `export VIRTX_COMPAT=${compat}; `), []);
    if (compat === "0.2") return;
    const advice =
      /token "team".* cannot attach the ISO \/vms\/ds\/install\.iso[^]*storage offer '\/vms\/ds\/inst/;
    assert.match((await desk.sh("virtxd doctor")).stdout, advice);
  });
}

for (const [release, session] of recordings<readonly Exchange[]>("teams.json")) {
  Deno.test(`a private token and the batches of ${release} get their results and audit entries`, async () => {
    await using lab = await TestLab.up({ hosts: 1, certified: true });
    await using cluster = await LabCluster.start(lab);
    assert.deepEqual(await replay(await CliHost.set(cluster), session), []);
  });
}

for (const [release, state] of recordings<StoredState>("state.json")) {
  Deno.test(`what ${release} has stored opens whole`, async (t) => {
    await using held = new AsyncDisposableStack();
    const must = await openState(held, state, `${RECORDINGS}/${release}/state.tar.gz`, release);

    await t.step("definitions and records read as they did", async () => {
      for (const [line, old] of Object.entries(state.listings)) {
        let lost: readonly string[] = [];
        await until(
          line,
          async () => {
            lost = lostValues(old, JSON.parse(await must(line))).filter((one) => !NOT_STORED.test(one));
            return lost.length === 0 || undefined;
          },
          30_000,
          1_000,
        ).catch((cause) => assert.fail(`${cause}\n${lost.join("\n")}`));
      }
      await must("virtx audit --check");
    });

    await t.step("tokens keep their scope, and a revoked one stays revoked", async () => {
      // The VMs are off, so a pause that is permitted gets 422.
      const cases = [["admin", "saved", 422], ["blue", "layered", 422], ["blue", "saved", 403], [
        "revoked",
        "saved",
        401,
      ]];
      for (const [token, vm, status] of cases) {
        const url = `https://127.0.0.1:8080/vms/$(virtx vm get ${vm} -o template={uuid})/runstate/pause`;
        const answer = await must(`curl -sSk -X POST --oauth2-bearer $(cat ${token}.token) ${url}`);
        assert.equal(JSON.parse(answer).status, status, answer);
      }
    });

    await t.step("snapshots merge and revert", async () => {
      await must("virtx snapshot delete layered one --yes");
      await must("has layered 0 1 && has layered 1 2 && has layered 2 3");
      await must("virtx snapshot revert layered two --yes");
      await must("has layered 0 1 && has layered 1 2 && has layered 2 0");
    });

    await t.step("the backup chain restores and continues", async () => {
      await must("virtx backup restore saved --name old && has old 0 4 && has old 1 5");
      const backUpAndCountIncrements = async (): Promise<number> => {
        await must("virtx vm start saved && virtx vm backup saved && virtx vm kill saved --yes");
        return (await must("virtx backup list saved")).match(/incremental/g)?.length ?? 0;
      };
      // Since 0.5.0 a bitmap is bound to its file's inode, so an unpacked disk starts a new chain.
      const before = isSince(release, "0.5.0") ? await backUpAndCountIncrements() : 1;
      await must("put saved 2 7");
      assert.equal(await backUpAndCountIncrements(), before + 1);
      await must("virtx backup restore saved --name new && has new 0 4 && has new 1 5 && has new 2 7");
    });

    await t.step("the trash restores", async () => {
      await must("virtx trash restore deleted && has deleted 0 6");
    });

    await t.step("a secret is decrypted", async () => {
      await must("virtx vm start seeded && grep -q recorded-secret /vms/ds/ci/*/seed.iso");
      await must("virtx vm kill seeded --yes");
    });

    if (isSince(release, "0.4.0")) await opensFormatsOfFourth(t, must, state);
    if (isSince(release, "0.5.0")) await opensFormatsOfFifth(t, must, state);

    await t.step("a VM with HA is restarted after a crash", async () => {
      await must("has guarded 0 6 && virtx vm start guarded");
      const pid = async () => (await must("cat /run/libvirt/qemu/*-*.pid || true")).trim();
      const first = await pid();
      await must(`kill -KILL ${first}`);
      await until("the restart", async () => !["", first].includes(await pid()) || undefined, 120_000, 500);
    });
  });
}

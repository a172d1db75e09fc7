// SPDX-License-Identifier: GPL-2.0-or-later
/** Uses all that a release has stored. If this fails, fix the product, never the recordings. */
import assert from "node:assert/strict";
import type { ClusterProblem, VmListItem } from "../../../lib/model/api.gen.ts";
import { until } from "../../../scripts/lab/until.ts";
import {
  ADA,
  logIn,
  offerSeed,
  passcode,
  PASSWORD,
  recoveryCode,
} from "../../support/releases/account_lines.ts";
import { recordedReleases, recording, RECORDINGS } from "../../support/releases/recordings.ts";
import { SMALL } from "../../support/releases/session_lines.ts";
import { lostValues } from "../../support/releases/shape.ts";
import {
  ADD_SPARE_BRIDGE,
  CREATE,
  diskId,
  NAS_UNIT,
  openState,
  type StoredState,
} from "../../support/releases/stored_state.ts";

/** What follows from the daemon's start, or from the time, inode and allocation of an unpacked file. */
const NOT_STORED = /\.(since|added) is "|\.files\.0\.state is "foreign"|^\$\.size is /;

const AUDIT_COPIES = "/vms/.virtxd/audit";

/** An export has its kinds in the order in which they are applied, and that differs between releases. */
function comparable(line: string, listing: unknown): unknown {
  if (!line.startsWith("virtx export ") || !Array.isArray(listing)) return listing;
  return Object.groupBy(listing, ({ kind }) => String(kind));
}

export async function requireListings(
  must: (line: string) => Promise<string>,
  { listings }: StoredState,
): Promise<void> {
  for (const [line, old] of Object.entries(listings)) {
    let lost: readonly string[] = [];
    await until(
      line,
      async () => {
        const now = JSON.parse(await must(line));
        lost = lostValues(comparable(line, old), comparable(line, now)).filter((one) =>
          !NOT_STORED.test(one)
        );
        return lost.length === 0 || undefined;
      },
      30_000,
      1_000,
    ).catch((cause) => assert.fail(`${cause}\n${lost.join("\n")}`));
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

/** The accounts and teams that 0.6.0 has added. */
async function opensAccountsOfSixth(
  t: Deno.TestContext,
  must: (line: string) => Promise<string>,
): Promise<void> {
  await t.step("a session and an invitation stay valid, and an ended session stays ended", async () => {
    assert.equal(await must(`${ADA} vm list -o template={name}`), "crm\n");
    await must("VIRTX_CONFIG=$PWD/ada.ended/config.toml virtx vm list; test $? = 77");
    await must(offerSeed("bob.invited"));
  });

  await t.step(
    "an account logs in with its password, and a passcode or an unused recovery code",
    async () => {
      await must(logIn(passcode(0), PASSWORD.normalize("NFD")));
      await must(`${logIn(recoveryCode(1))}; test $? = 77`);
      await must(logIn(recoveryCode(3)));
    },
  );

  await t.step("the web UI still refuses API tokens", async () => {
    const answer = await must(
      "curl -sSk -X POST --oauth2-bearer $(cat admin.token) https://virt1:8080/session",
    );
    assert.match(answer, /second factor/);
  });

  await t.step("a team's members share its image and its quota", async () => {
    const pipeline = "VIRTX_TOKEN=$(cat pipeline.token) VIRTX_CA_CERT=/var/lib/virtxd/pki/trusted.pem virtx";
    await must(`${pipeline} vm create --server virt1 --image ours ${SMALL} --name second && has second 0 30`);
    assert.match(await must(`! ${ADA} vm create --image ours ${SMALL} --name third 2>&1`), /quota/);
    await must(`${pipeline} image delete ours --server virt1 --yes`);
  });
}

/** The other stored formats that 0.6.0 has added. */
async function opensFormatsOfSixth(
  t: Deno.TestContext,
  must: (line: string) => Promise<string>,
): Promise<void> {
  await t.step("an isolated VM gets back only the links that it had", async () => {
    const countLinksDown =
      `virsh dumpxml $(virtx vm get infected -o template={uuid}) | grep -c "link state='down'"`;
    assert.equal(await must(`virtx vm update infected --memory 96MiB -q && ${countLinksDown}`), "2\n");
    assert.equal(await must(`virtx vm reconnect infected -q && ${countLinksDown}`), "1\n");
  });

  await t.step("a pool for backups takes no disk, and a failed check stays until one passes", async () => {
    assert.match(await must(`! ${CREATE} misplaced --disk size=1MiB,pool=safe 2>&1`), /only for backups/);
    const failedCheck = async () => JSON.parse(await must("virtx storage get /vms -o json")).failed_check;
    assert.match((await failedCheck()).hosts[0].problems[0], /checks/);
    await must("virtx storage check /vms");
    assert.equal(await failedCheck(), null);
  });

  await t.step(
    "a protected increment of a grown disk stays, and restores without the skipped disk",
    async () => {
      assert.match(await must("! virtx backup delete grown --all --yes 2>&1"), /protected/);
      await must("virtx backup delete grown $(virtx backup list grown -o name | head -1) --yes");
      await must("virtx backup restore grown --name regrown && has regrown 0 31 && has regrown 20 32");
      assert.equal(await must("disk regrown 2"), "");
    },
  );

  await t.step("a disk is known by its former path, and a kept one passes on its ID", async () => {
    await must("virtx vm update moved moved.yaml --yes && has moved 0 33");
    assert.equal(await must("disk moved"), "/vms/ds/elsewhere.qcow2\n");
    await must(`${CREATE} heir --disk size=1MiB,name=data,keep=yes`);
    assert.equal(await must(diskId("heir/disk1")), await must("cat heir.id"));
  });

  await t.step("a VM starts without its remote, and a discarded replica has its held point", async () => {
    await must("virtx vm start alone && virtx vm kill alone --yes");
    const { points } = JSON.parse(await must("virtx replica get discarded -o json"));
    await must(
      `virtx replica promote discarded --point ${
        points.find(({ held }: { held: boolean }) => held).id
      } --confirm-down --no-start --yes`,
    );
    await must("has discarded 0 34");
  });

  await t.step("a vault restores the last backup that is not suspect, and keeps its alerts", async () => {
    await must("virtx backup verify books");
    await must("virtx backup restore books --name rescued && has rescued 0 36 && has rescued 1 37");
    assert.equal(await must("virtx vault accept berlin --yes -o template={accepted}"), "2\n");
    await must("virtx backup restore books --yes && has books 1 38");
  });

  await t.step("the report has the receipt of a vault", async () => {
    const { vms } = JSON.parse(await must("virtx report -o json"));
    assert.equal(vms.find(({ name }: { name: string }) => name === "saved").immutable.place, "attic");
  });

  await t.step("a remote has its shared role once the host is no vault", async () => {
    await must("virtx vault delete berlin --yes");
    assert.equal(await must("virtx remote get b -o template={share}"), "operator\n");
  });
}

/** The stored formats that 0.7.0 has added. */
async function opensFormatsOfSeventh(
  t: Deno.TestContext,
  must: (line: string) => Promise<string>,
): Promise<void> {
  const problem = (code: string, name: string): Promise<ClusterProblem> =>
    until(`the problem ${code} of ${name}`, async () => {
      const items: ClusterProblem[] = JSON.parse(await must("virtx problem list -o json"));
      return items.find((item) => item.code === code && item.subject.name === name);
    }, 60_000);

  await t.step("a NAS that virtxd has mounted is known as its own", async () => {
    await must(`test -e ${NAS_UNIT} && virtx storage forget filer && test ! -e ${NAS_UNIT}`);
  });

  await t.step("a muted problem stays muted, and a crash stays listed", async () => {
    assert.equal((await problem("vm_isolated", "infected")).muted?.note, "known");
    await problem("vm_crashed", "crashed");
  });

  await t.step("a guest that a restart has left off is started", async () => {
    await problem("guest_interrupted", "owed");
    await must(`${ADD_SPARE_BRIDGE} && virtx vm wait owed --for running && virtx vm kill owed --yes`);
  });

  await t.step("a memory snapshot of a VM with a SATA disk resumes", async () => {
    await must("virtx snapshot revert crashed live --yes && virtx vm wait crashed --for running");
    await must("virtx vm kill crashed --yes");
  });

  await t.step("the backup of a deleted VM belongs to the team that it was handed to", async () => {
    const heiress = "VIRTX_TOKEN=$(cat heiress.token) VIRTX_CA_CERT=/var/lib/virtxd/pki/trusted.pem virtx";
    await must(`${heiress} backup restore given --server virt1 --yes && has given 0 40`);
  });
}

/** Opens the stored data of a release with a numbered format, on a host of its own. */
export async function opensStoredData(t: Deno.TestContext, release: string): Promise<void> {
  /** Each release has all formats of those before it. */
  const ordinal = recordedReleases().indexOf(release) + 1;
  await using held = new AsyncDisposableStack();
  const state = recording<StoredState>("state.json", release);
  const must = await openState(held, state, `${RECORDINGS}/${release}/state.tar.gz`);

  await t.step("definitions and records read as they did", async () => {
    await requireListings(must, state);
    await must("virtx audit --check");
  });

  if (ordinal >= 6) {
    // The later steps create VMs.
    await t.step("a cordoned host takes no VM until it is opened", async () => {
      assert.equal(await must("virtx host get virt1 -o template={cordon.reason}"), "retired\n");
      assert.match(await must(`! ${CREATE} unwanted 2>&1`), /uncordon/);
      await must("virtx host uncordon virt1");
    });
  }

  if (ordinal >= 7) await opensFormatsOfSeventh(t, must);

  await t.step("tokens keep their scope, and a revoked one stays revoked", async () => {
    // The VMs are off, so a pause that is permitted gets 422.
    const cases = [
      ["admin", "saved", 422],
      ["blue", "layered", 422],
      ["blue", "saved", 403],
      ["revoked", "saved", 401],
    ];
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
    const before = ordinal >= 5 ? await backUpAndCountIncrements() : 1;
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

  if (ordinal >= 4) await opensFormatsOfFourth(t, must, state);
  if (ordinal >= 5) await opensFormatsOfFifth(t, must, state);
  if (ordinal >= 6) {
    await opensAccountsOfSixth(t, must);
    await opensFormatsOfSixth(t, must);
  }

  await t.step("a VM with HA is restarted after a crash", async () => {
    await must("has guarded 0 6 && virtx vm start guarded");
    const pid = async () => (await must("cat /run/libvirt/qemu/*-*.pid || true")).trim();
    const first = await pid();
    await must(`kill -KILL ${first}`);
    await until("the restart", async () => !["", first].includes(await pid()) || undefined, 120_000, 500);
  });
}

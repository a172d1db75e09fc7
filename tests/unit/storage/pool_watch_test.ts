// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { type PoolFault, poolId } from "../../../lib/model/storage/pool.ts";
import { isUuid } from "../../../lib/model/uuid.ts";
import { PosixError } from "../../../lib/posix/errno.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { MOUNTS_FILE } from "../../../lib/posix/mounts.ts";
import type { FileSystemFacts } from "../../../lib/posix/structs.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { delay } from "../../../lib/std/delay.ts";
import { NfsTwins } from "../../../lib/storage/nfs_twins.ts";
import { PoolWatch } from "../../../lib/storage/pool_watch.ts";
import { Pools } from "../../../lib/storage/pools.ts";
import type { WriteState } from "../../../lib/storage/write_probes.ts";
import { type LogLine, recordingLogger } from "../../support/api_fixture.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

const GIB = 1 << 30;
const ROOT = "21 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n";
const VMS = "36 21 0:50 / /vms rw shared:20 - nfs4 nas:/vms rw,vers=4.2,hard\n";
const FAST = "37 36 0:51 / /vms/ds/fast rw shared:21 - ceph mon:/fast rw\n";
const STATS =
  "device nas:/vms mounted on /vms with fstype nfs4 statvers=1.1\n\tnfsv4:\tbm0=0x1,lease_time=15\n";

/** A host whose mounts and file systems a test changes. */
class Host implements Disposable {
  mounts = ROOT + VMS + FAST;
  fault: PoolFault | undefined;
  gfs2StallS: number | undefined;
  /** What Pools.intruderAt says of each mount point below /vms/ds. */
  intruder: string | undefined;
  /** What statvfs(3) says, by path. */
  readonly answers = new Map<string, Promise<FileSystemFacts | undefined>>();
  /** The same, for each question anew. */
  slow: (path: string) => Promise<FileSystemFacts> | undefined = () => undefined;
  writes: WriteState = { pendingMs: 0, fault: undefined, wasWritable: false };
  readonly health = new Health();
  readonly lines: LogLine[] = [];
  readonly watch: PoolWatch;

  /** @param failure why the kernel's list of mounts cannot be read */
  constructor(failure?: PosixError) {
    const libc = {
      readKernelFile: (path: string) => {
        if (failure) throw failure;
        return path === MOUNTS_FILE ? this.mounts : assert.fail(path);
      },
      findKernelFile: (path: string) => path.endsWith("mountstats") ? STATS : undefined,
    };
    const files = new LocalFiles({
      identity: () => Promise.resolve(undefined),
      mountedFile: () => Promise.resolve(undefined),
      fileSystem: (path) =>
        this.slow(path) ?? this.answers.get(path) ??
          Promise.resolve({ capacity: 4 * GIB, available: GIB, readOnly: false }),
    });
    const tree = new Tree("/vms", files);
    this.watch = new PoolWatch({
      libc,
      tree,
      pools: Object.assign(new Pools({ libc, tree }), {
        intruderAt: () => Promise.resolve(this.intruder),
        recorded: () => Promise.resolve([]),
        isBackupsOnly: () => Promise.resolve(false),
        assignedHost: () => Promise.resolve(undefined),
        failures: () => Promise.resolve([]),
      }),
      writeProbes: { probe: () => ({ ended: Promise.resolve() }), stateOf: () => this.writes, detach() {} },
      fault: () => this.fault,
      leaseTimeoutS: () => 10,
      gfs2StallS: () => Promise.resolve(this.gfs2StallS),
      clock: () => 7,
      health: this.health,
      log: recordingLogger(this.lines),
      silentMs: 20,
      slowMs: 100,
    });
  }

  /** A host whose first look is over. */
  static async start(): Promise<Host> {
    const host = new Host();
    await Promise.all(["/vms", "/vms/ds/fast"].map((path) => host.watch.lookAt(path)));
    return host;
  }

  /** The health and the free MiB of each pool. */
  get brief(): readonly unknown[] {
    return this.watch.list().map(({ path, fault, figures }) => [path, fault?.health ?? "ok", figures?.free]);
  }

  [Symbol.dispose](): void {
    this.watch[Symbol.dispose]();
  }
}

Deno.test("the pools of a host are what is mounted at /vms and below /vms/ds", async () => {
  using host = await Host.start();
  const [own, fast, ...others] = host.watch.list();
  const { latency = -1, ...figures } = own?.figures ?? {};
  assert.ok(latency >= 0);
  assert.deepEqual(figures, { capacity: 4096, free: 1024, ts: 7 });
  assert.deepEqual(
    { ...own, figures: undefined },
    {
      path: "/vms",
      kind: "nfs",
      type: "nfs4",
      source: "nas:/vms",
      figures: undefined,
      fault: undefined,
      flaws: [],
      lease: 15,
      warnings: [],
      client: "host name ",
    },
  );
  assert.deepEqual(
    [fast?.path, fast?.kind, fast?.source, fast?.lease],
    ["/vms/ds/fast", "shared", "mon:/fast", undefined],
  );
  assert.deepEqual(others, []);
});

Deno.test("a pool that hangs, is unmounted, read-only or broken says so with its last figures, and delays no other", async () => {
  using host = await Host.start();
  const hang = Promise.withResolvers<FileSystemFacts | undefined>();
  host.answers.set("/vms/ds/fast", hang.promise);
  const look = host.watch.look();
  host.answers.set("/vms/ds", Promise.resolve({ capacity: 4 * GIB, available: 0, readOnly: true }));
  await delay(50); // longer than silentMs
  await Promise.race([host.watch.look(), hang.promise.then(() => assert.fail("it answers"))]); // not asked twice
  assert.deepEqual(host.brief, [["/vms", "read_only", 0], ["/vms/ds/fast", "silent", 1024]]);

  hang.resolve(undefined);
  await look;
  assert.deepEqual(host.brief[1], ["/vms/ds/fast", "unusable", 1024]);
  host.mounts = ROOT + VMS;
  host.fault = { health: "other_storage", reason: "/vms is not the storage …" };
  await host.watch.look();
  assert.deepEqual(host.brief, [["/vms", "other_storage", 0], ["/vms/ds/fast", "not_mounted", 1024]]);

  host.mounts = ROOT + VMS + FAST;
  host.fault = undefined;
  host.answers.clear();
  await host.watch.look();
  assert.deepEqual(host.brief, [["/vms", "ok", 1024], ["/vms/ds/fast", "ok", 1024]]);
  host.intruder = "another file system is mounted";
  await host.watch.look();
  assert.deepEqual(host.brief, [["/vms", "ok", 1024], ["/vms/ds/fast", "other_storage", 1024]]);
});

Deno.test("a pool that hangs stays silent when the look at it is given up", async () => {
  using host = await Host.start();
  const refusal = new VirtxError("storage_unavailable", "it has not answered for 7 s");
  host.answers.set("/vms/ds/fast", delay(50).then(() => Promise.reject(refusal)));
  for (let looks = 0; looks < 2; looks++) {
    await host.watch.look();
    assert.deepEqual(host.brief[1], ["/vms/ds/fast", "silent", 1024]);
  }
  host.answers.clear();
  await host.watch.look();
  assert.deepEqual(host.brief[1], ["/vms/ds/fast", "ok", 1024]);
});

Deno.test("a pool with free space but hardly any inodes is full", async () => {
  using host = await Host.start();
  const told = async (free: number): Promise<string> => {
    const facts = { capacity: 4 * GIB, available: GIB, readOnly: false, inodes: { total: 1_000, free } };
    host.answers.set("/vms/ds/fast", Promise.resolve(facts));
    await host.watch.lookAt("/vms/ds/fast");
    return host.health.conditions.map(({ code, reason }) => `${code} ${reason}`).join();
  };
  assert.match(await told(19), /^pool_full \/vms\/ds\/fast is out of inodes: 19 are free/);
  assert.equal(await told(20), "");
});

Deno.test("a pool that is full, slow or hung is told to /readyz until it is over", async () => {
  using host = await Host.start();
  const told = async () => {
    await host.watch.lookAt("/vms/ds/fast");
    return host.health.conditions.map(({ reason }) => reason).join();
  };
  const facts = (available: number) => ({ capacity: 4 * GIB, available, readOnly: false });
  host.answers.set("/vms/ds/fast", Promise.resolve(facts(GIB / 128)));
  assert.match(await told(), /^\/vms\/ds\/fast is full: 8 MiB are free/);
  assert.deepEqual(host.watch.list().map(({ warnings }) => warnings?.map(({ code }) => code)), [
    [],
    ["full"],
  ]);
  host.answers.clear();
  assert.equal(await told(), "");

  let slowAnswers = 1;
  host.slow = () => slowAnswers-- > 0 ? delay(850).then(() => facts(GIB)) : undefined;
  assert.equal(await told(), "", "one slow answer may be the fault of this host");
  slowAnswers = Infinity;
  assert.match(await told(), /^\/vms\/ds\/fast is slow/);
  host.slow = () => delay(50).then(() => Promise.reject(new VirtxError("storage_unavailable", "given up")));
  assert.equal(await told(), "/vms/ds/fast does not answer");
  host.mounts = ROOT + VMS;
  assert.equal(await told(), "");
});

Deno.test("a look that fails for want of descriptors is logged, and no uncaught error", async () => {
  using host = new Host(new PosixError("EMFILE", "Too many open files"));
  await delay(0);
  assert.deepEqual(host.lines.map(({ message }) => message), ["cannot inspect the file pools"]);
});

Deno.test("harmful mount options are reported until they are gone, and logged once", async () => {
  using host = await Host.start();
  host.mounts = ROOT + VMS.replace("hard", "soft,noac") + FAST;
  for (let times = 0; times < 2; times++) await host.watch.look();
  assert.equal(host.health.conditions.length, 2);
  assert.match(host.health.conditions[0]?.reason ?? "", /^\/vms is mounted with the option soft: /);
  assert.equal(host.watch.list()[0]?.flaws.length, 2);
  assert.equal(host.lines.length, 2);
  host.mounts = ROOT + VMS + FAST;
  await host.watch.look();
  assert.deepEqual(host.health.conditions, []);
});

Deno.test("a pool has the same id on every host, whatever its path", () => {
  assert.equal(poolId("/vms"), poolId("/vms"));
  const ids = ["/vms", "/vms/ds/fast", "/vms/ds/fast pool", "/vms/ds/a#b", "/vms/ds/a?b", "/vms/ds/a%20b"]
    .map(
      poolId,
    );
  assert.ok(ids.every(isUuid));
  assert.equal(new Set(ids).size, ids.length);
});

Deno.test("the lease timing on GFS2 is judged by the host's own settings, once corosync answers", async () => {
  using host = await Host.start();
  host.mounts = `${ROOT}36 21 254:16 / /vms rw - gfs2 /dev/vdb rw\n`;
  const flaws = async () => {
    await host.watch.look();
    await host.watch.reloadFailures("/vms");
    return host.watch.list()[0]?.flaws.join();
  };
  assert.equal(await flaws(), "");
  host.gfs2StallS = 71;
  assert.match(await flaws() ?? "", /stalls for up to 71 s .* at least 12$/);
});

Deno.test("hosts find out by themselves that they have one NFS client ID", async () => {
  await using shared = await SharedStorage.create();
  const clients = new Map([["a", "nfs4_unique_id x"], ["b", "nfs4_unique_id x"], ["c", "host name c"]]);
  const active = new Set(["a", "b", "c", "local"]);
  /** As after a restart of each. */
  const reasons = async (): Promise<readonly string[]> => {
    const hosts = [...active].map((self) => {
      const health = new Health();
      const activeName = (host: string): string | undefined => active.has(host) ? host : undefined;
      const client = (): string | undefined => clients.get(self);
      return { health, twins: new NfsTwins({ tree: shared.tree, self, client, activeName, health }) };
    });
    for (const { twins } of [...hosts, ...hosts]) await twins.look();
    return hosts.flatMap(({ health }) => health.conditions.map(({ reason }) => String(reason)));
  };
  const [first = "", ...others] = await reasons();
  assert.match(first, /^hosts a, b have the same nfs4_unique_id x, /);
  assert.deepEqual(others, [first]);
  active.delete("b");
  assert.deepEqual(await reasons(), []);
  active.add("b");
  clients.set("b", "nfs4_unique_id y");
  assert.deepEqual(await reasons(), []);
  clients.clear();
  await reasons();
  assert.deepEqual([...Deno.readDirSync(shared.tree.at(".virtxd/nfs-clients"))], []);
});

Deno.test("a pool that takes no writes is a problem, unless it has always been read-only", async () => {
  using host = await Host.start();
  const stateWith = async (writes: Partial<WriteState>): Promise<readonly unknown[]> => {
    host.writes = { pendingMs: 0, fault: undefined, wasWritable: true, ...writes };
    const view = await host.watch.lookAt("/vms/ds/fast");
    return [view?.fault?.health, host.health.conditions.some(({ code }) => code === "pool_unavailable")];
  };
  const readOnly = { health: "read_only", reason: "it is read-only" } as const;
  assert.deepEqual(await stateWith({ pendingMs: 10_000 }), [undefined, false]);
  assert.deepEqual(await stateWith({ pendingMs: 30_000 }), ["silent", true]);
  assert.deepEqual(await stateWith({ fault: readOnly, wasWritable: false }), ["read_only", false]);
  assert.deepEqual(await stateWith({ fault: readOnly }), ["read_only", true]);
  assert.deepEqual(await stateWith({}), [undefined, false]);
});

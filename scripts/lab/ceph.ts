// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { exists } from "../files.ts";
import { ensureOnly } from "../packages.ts";
import { silentProgress } from "../progress.ts";
import { Realm } from "./realm.ts";
import { startServer } from "./server.ts";
import { labDirectory, type LabRecord } from "./state.ts";
import { until } from "./until.ts";

export const CEPH_PACKAGES = ["ceph-mon", "ceph-osd", "ceph-mgr", "qemu-block-extra"] as const;

/** The Ceph pool of {@link Ceph.addPool}, and its path in virtxd. */
export const CEPH_POOL = "vms";
export const RBD = `rbd://${CEPH_POOL}`;

/** VIRTX_TEST_CEPH=erasure gives three OSDs, three replicas and an erasure-coded data pool. */
const IS_ERASURE = Deno.env.get("VIRTX_TEST_CEPH") === "erasure";
const OSDS = IS_ERASURE ? ["0", "1", "2"] : ["0"];
/** The pool that has the data of the images in {@link CEPH_POOL}. */
export const DATA_POOL = IS_ERASURE ? "vms-data" : CEPH_POOL;

type Monitor = Required<Pick<Deno.ConnectOptions, "hostname" | "port">>;

/** The gateway's account. Always pass its keys: S3 clients without any ask a cloud's metadata service. */
export const S3_USER = { uid: "lab", accessKey: "labaccess", secretKey: "lab-secret-key" } as const;

/**
 * A Ceph cluster with cephx, one monitor and its OSDs on sparse files. It runs beside the labs, so it can
 * outlive one.
 */
export class Ceph implements AsyncDisposable {
  readonly #held = new AsyncDisposableStack();

  /** @param realm if given, the daemons end with it instead of this process */
  private constructor(
    readonly directory: string,
    readonly monitor: Monitor,
    private readonly realm?: Realm,
  ) {}

  /** The cluster of a lab, which is started with a pool if need be. It ends with the lab. */
  static async ofLab({ name, id, subnet }: LabRecord): Promise<Ceph> {
    const ceph = new Ceph(
      `${labDirectory(name)}/ceph`,
      { hostname: `${subnet}.1`, port: 3300 },
      await Realm.find(`${id}/switch`),
    );
    if (await exists(ceph.directory)) return ceph;
    await Deno.mkdir(ceph.directory);
    await ceph.#create();
    await ceph.addPool();
    return ceph;
  }

  /** @param monitor on loopback, or on a lab's uplink if its hosts are to be clients */
  static async start(monitor: Monitor): Promise<Ceph> {
    await using undo = new AsyncDisposableStack();
    const ceph = undo.use(
      new Ceph(await Deno.makeTempDir({ dir: "/var/tmp", prefix: "virtxd-ceph-" }), monitor),
    );
    ceph.#held.defer(() => Deno.remove(ceph.directory, { recursive: true }));
    await ceph.#create();
    undo.move();
    return ceph;
  }

  async #create(): Promise<void> {
    await ensureOnly(silentProgress, CEPH_PACKAGES);
    const { directory, monitor } = this, keyring = `${directory}/keyring`, map = `${directory}/monmap`;
    const fsid = crypto.randomUUID();
    const address = `[v2:${monitor.hostname}:${monitor.port}]`;
    await Deno.writeTextFile(
      this.config,
      `[global]
fsid = ${fsid}
mon host = ${address}
keyring = ${keyring}
run dir = ${directory}
crash dir = ${directory}
log file = ${directory}/$name.log
mon cluster log file = ${directory}/cluster.log
mon data = ${directory}/mon
mon data avail crit = 1
osd data = ${directory}/$name
# On Debian 13, the default is a relative path.
osd class dir = /usr/lib/x86_64-linux-gnu/rados-classes
rgw data = ${directory}
ms bind msgr1 = false
osd pool default size = ${OSDS.length}
# Without replicas, a PG whose read lease ends while the OSD is frozen can stay laggy.
osd pool default read lease ratio = 100
osd pool default pg num = 4
osd crush chooseleaf type = 0
# Since Ceph 17, each new OSD would first measure its disk.
osd mclock skip benchmark = true
paxos propose interval = 0.05
bluestore block size = 8589934592
pid file = ${directory}/$name.pid
mgr data = ${directory}
mds data = ${directory}
mgr module path = ${directory}/modules
mgr initial modules =
mgr stats period = 1
mon mgr digest period = 1
osd pool default pg autoscale mode = off
rgw thread pool size = 16
rgw bucket quota ttl = 0
[mgr]
public addr = ${monitor.hostname}
[mds]
public addr = ${monitor.hostname}
[osd]
public addr = ${monitor.hostname}
cluster addr = ${monitor.hostname}
`,
    );
    await Deno.writeTextFile(keyring, "");
    const all = ["mon", "osd", "mds", "mgr"].flatMap((service) => ["--cap", service, "allow *"]);
    for (const name of ["mon.", "client.admin", "mgr.a", "mds.a", ...OSDS.map((id) => `osd.${id}`)]) {
      await this.run("ceph-authtool", keyring, "-g", "-n", name, ...all);
    }
    await this.run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", address, map);
    await this.run("ceph-mon", "--mkfs", "-i", "a", "--monmap", map, "--keyring", keyring);
    await this.daemon(["ceph-mon", "-i", "a"], monitor);
    await Promise.all(OSDS.map(async (id) => {
      const uuid = crypto.randomUUID();
      await this.run("ceph", "osd", "new", uuid, id);
      await Deno.mkdir(`${directory}/osd.${id}`);
      await this.run("ceph-osd", "-i", id, "--mkfs", "--osd-uuid", uuid);
      await this.daemon(["ceph-osd", "-i", id]);
    }));
  }

  /** Adds a manager, an RBD pool, and its user. */
  async addPool(): Promise<void> {
    // Its Python modules take 200 MiB and many seconds, and the statistics need none.
    await Deno.mkdir(`${this.directory}/modules`);
    await this.daemon(["ceph-mgr", "-i", "a"]);
    await this.run("ceph", "osd", "pool", "create", CEPH_POOL, "4");
    await this.addUser();
    await this.run("ceph", "health", "mute", "MGR_MODULE_ERROR", "--sticky");
    await this.run("rbd", "pool", "init", CEPH_POOL);
    if (!IS_ERASURE) return;
    await this.addErasurePool(DATA_POOL);
    await this.run("ceph", "osd", "pool", "set", DATA_POOL, "allow_ec_overwrites", "true");
    await this.run("ceph", "osd", "pool", "application", "enable", DATA_POOL, "rbd");
    await this.run("rbd", "config", "pool", "set", CEPH_POOL, "rbd_default_data_pool", DATA_POOL);
  }

  /** Adds a pool with two data chunks and one for parity. It needs three OSDs. */
  async addErasurePool(name: string): Promise<void> {
    await this.run(
      "ceph",
      "osd",
      "erasure-code-profile",
      "set",
      name,
      "k=2",
      "m=1",
      "crush-failure-domain=osd",
    );
    await this.run("ceph", "osd", "pool", "create", name, "4", "4", "erasure", name);
  }

  /** Adds the pool's user, with the capabilities that the manual names. */
  async addUser(): Promise<void> {
    const caps = [
      "mon",
      'profile rbd, allow command "osd blocklist"',
      "osd",
      [...new Set([CEPH_POOL, DATA_POOL])].map((pool) => `profile rbd pool=${pool}`).join(", "),
    ];
    await this.run(
      "ceph",
      "auth",
      "get-or-create-key",
      "client.virtx",
      ...caps,
      "-o",
      `${this.directory}/key`,
    );
  }

  /** What `virtx storage add` takes for that pool. */
  get login(): { readonly url: string; readonly key: string } {
    const { hostname, port } = this.monitor;
    return {
      url: `rbd://virtx@${hostname}:${port}/${CEPH_POOL}`,
      key: Deno.readTextFileSync(`${this.directory}/key`).trim(),
    };
  }

  /** Adds a CephFS. */
  async addFileSystem(): Promise<void> {
    await ensureOnly(silentProgress, ["ceph-mds", "ceph-fuse"]);
    for (const pool of ["meta", "data"]) await this.run("ceph", "osd", "pool", "create", pool, "4");
    await this.run("ceph", "fs", "new", "vms", "meta", "data");
    await this.daemon(["ceph-mds", "-i", "a"]);
    await until(
      "CephFS",
      async () => (await this.run("ceph", "mds", "stat")).includes("up:active") || undefined,
      300_000,
      1_000,
    );
  }

  /** Stops the monitor, or all OSDs, until the result is disposed. */
  freeze(service: "mon" | "osd"): Disposable {
    const frozen = new DisposableStack();
    for (const id of service === "osd" ? OSDS : ["a"]) {
      const pid = Number(Deno.readTextFileSync(`${this.directory}/${service}.${id}.pid`));
      Deno.kill(pid, "SIGSTOP");
      frozen.defer(() => Deno.kill(pid, "SIGCONT"));
    }
    return frozen;
  }

  /** How many requests the OSDs have received so far, and how many bytes they have returned. */
  async served(): Promise<{ requests: number; bytes: number }> {
    const total = { requests: 0, bytes: 0 };
    for (const id of OSDS) {
      const { osd } = JSON.parse(await this.run("ceph", "tell", `osd.${id}`, "perf", "dump"));
      // The counter `op` leaves out requests for objects that do not exist.
      total.requests += osd.op_before_queue_op_lat.avgcount;
      total.bytes += osd.op_out_bytes;
    }
    return total;
  }

  get config(): string {
    return `${this.directory}/ceph.conf`;
  }

  /** Runs one of Ceph's programs as client.admin. */
  async run(...argv: readonly string[]): Promise<string> {
    return await must(argv, { env: { CEPH_CONF: this.config }, timeoutMs: 300_000 });
  }

  /** Starts a daemon. It ends with the cluster, or earlier if it is disposed. */
  async daemon(argv: readonly string[], listens?: Deno.ConnectOptions): Promise<AsyncDisposable> {
    if (this.realm === undefined) {
      return this.#held.use(await startServer([...argv, "-f", "-c", this.config], listens));
    }
    await must(this.realm.beside(["setsid", ...argv, "-c", this.config]), {
      discard: true,
      timeoutMs: 300_000,
    });
    return new AsyncDisposableStack();
  }

  /** Serves S3 over HTTP for {@link S3_USER}. All gateways have the same buckets. */
  async gateway(hostname: string, port: number): Promise<AsyncDisposable> {
    await ensureOnly(silentProgress, ["radosgw"]);
    const { uid, accessKey, secretKey } = S3_USER;
    if (!(await this.run("radosgw-admin", "user", "list")).includes(`"${uid}"`)) {
      const keys = [`--access-key=${accessKey}`, `--secret=${secretKey}`];
      await this.run("radosgw-admin", "user", "create", `--uid=${uid}`, `--display-name=${uid}`, ...keys);
    }
    const frontend = `--rgw-frontends=beast endpoint=${hostname}:${port}`;
    return await this.daemon(["radosgw", "-n", "client.admin", frontend], { hostname, port });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
  }
}

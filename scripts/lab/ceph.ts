// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { ensureOnly } from "../packages.ts";
import { silentProgress } from "../progress.ts";
import { startServer } from "./server.ts";

const PACKAGES = ["ceph-mon", "ceph-osd", "radosgw"];

/** The gateway's account. Always pass its keys: S3 clients without any ask a cloud's metadata service. */
export const S3_USER = { uid: "lab", accessKey: "labaccess", secretKey: "lab-secret-key" } as const;

/**
 * A Ceph cluster with cephx, one monitor and one OSD on a sparse file. It runs beside the labs, so it can
 * outlive one.
 */
export class Ceph implements AsyncDisposable {
  readonly #held = new AsyncDisposableStack();

  private constructor(readonly directory: string) {
    this.#held.defer(() => Deno.remove(directory, { recursive: true }));
  }

  /** @param monitor on loopback, or on a lab's uplink if its hosts are to be clients */
  static async start(monitor: Required<Pick<Deno.ConnectOptions, "hostname" | "port">>): Promise<Ceph> {
    await ensureOnly(silentProgress, PACKAGES);
    await using undo = new AsyncDisposableStack();
    const ceph = undo.use(new Ceph(await Deno.makeTempDir({ dir: "/var/tmp", prefix: "virtxd-ceph-" })));
    const { directory } = ceph, keyring = `${directory}/keyring`, map = `${directory}/monmap`;
    const [fsid, osd] = [crypto.randomUUID(), crypto.randomUUID()],
      address = `[v2:${monitor.hostname}:${monitor.port}]`;
    await Deno.writeTextFile(
      ceph.config,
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
osd data = ${directory}/osd
rgw data = ${directory}
ms bind msgr1 = false
osd pool default size = 1
osd pool default pg num = 4
osd crush chooseleaf type = 0
paxos propose interval = 0.05
bluestore block size = 8589934592
rgw thread pool size = 16
rgw bucket quota ttl = 0
[osd]
public addr = ${monitor.hostname}
cluster addr = ${monitor.hostname}
`,
    );
    await Deno.writeTextFile(keyring, "");
    const all = ["mon", "osd", "mds", "mgr"].flatMap((service) => ["--cap", service, "allow *"]);
    for (const name of ["mon.", "client.admin", "osd.0"]) {
      await ceph.run("ceph-authtool", keyring, "-g", "-n", name, ...all);
    }
    await ceph.run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", address, map);
    await ceph.run("ceph-mon", "--mkfs", "-i", "a", "--monmap", map, "--keyring", keyring);
    await ceph.daemon(["ceph-mon", "-i", "a"], monitor);
    await ceph.run("ceph", "osd", "new", osd);
    await Deno.mkdir(`${directory}/osd`);
    await ceph.run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd);
    await ceph.daemon(["ceph-osd", "-i", "0"]);
    undo.move();
    return ceph;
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
    return this.#held.use(await startServer([...argv, "-f", "-c", this.config], listens));
  }

  /** Serves S3 over HTTP for {@link S3_USER}. All gateways have the same buckets. */
  async gateway(hostname: string, port: number): Promise<AsyncDisposable> {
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

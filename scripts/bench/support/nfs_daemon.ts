// SPDX-License-Identifier: GPL-2.0-or-later
import { NfsServer } from "../../../tests/long/support/nfs_server.ts";
import { must } from "../../command.ts";
import { KernelGuest } from "../../kernel_guest/guest.ts";
import { until } from "../../lab/until.ts";
import { ROOT } from "../../paths.ts";

const PATIENCE_MS = 20 * 60_000;
/** The bundle, because unpacking the executable takes minutes in an emulated machine. */
const VIRTXD = [
  Deno.execPath(),
  "run",
  "-Aq",
  "--no-config",
  "--unstable-net",
  `${ROOT}/dist/bundle/main.js`,
];

/** The daemon on libvirt's test driver, in an emulated machine whose kernel mounts /vms from nfs-ganesha. */
export interface NfsDaemon extends AsyncDisposable {
  /** The server's directory behind /vms. */
  readonly exported: string;
  virtx(line: string): Promise<string>;
  /** The NFS requests so far, by operation. */
  requests(): Promise<ReadonlyMap<string, number>>;
}

/** @param prepare fills the storage before it is mounted */
export async function startNfsDaemon(prepare: (root: string) => Promise<unknown>): Promise<NfsDaemon> {
  await using starting = new AsyncDisposableStack();
  const { exported, realm } = starting.use(await NfsServer.start(60));
  await prepare(exported);
  const guest = starting.use(
    await KernelGuest.boot({
      name: "virt1",
      network: realm,
      memoryMiB: 2_048,
      clockSlowdown: 3,
      qemu: [
        ...["-netdev", "user,id=api,net=10.0.3.0/24,restrict=on,hostfwd=tcp:127.0.0.1:8080-:8080"],
        ...["-device", "virtio-net-pci,netdev=api,romfile="],
      ],
    }),
  );
  await guest.must(`ip address add 10.0.3.15/24 dev eth1; ip link set eth1 up
    for own in /etc /var/lib /run; do mkdir -p $own/virtxd; mount -t tmpfs -o mode=755 own $own/virtxd; done
    mkdir -p /vms; mount -i -t nfs4 -o vers=4.2,hard,addr=10.0.2.2,clientaddr=10.0.2.15 10.0.2.2:/vms /vms
    exec >/share/virtxd.log 2>&1
    DENO_DIR=/run/deno ${VIRTXD.join(" ")} --insecure --listen 0.0.0.0:8080 \\
      --libvirt-uri test:///default --serf-rpc none || echo EXITED &`);
  const isReady = async (): Promise<true | undefined> => {
    // With its slow clock, the guest renews its lease too late, and the server then answers with EIO.
    await guest.must("stat --file-system /vms");
    const log = await Deno.readTextFile(`${guest.share}/virtxd.log`);
    if (log.includes("EXITED")) throw new Error(log);
    return log.includes('"msg":"ready"') || undefined;
  };
  await until("virtxd to be ready", isReady, PATIENCE_MS, 5_000);
  const held = starting.move();
  return {
    exported,
    virtx: (line) =>
      must(realm.enter(["net"], [...VIRTXD, ...line.split(" "), "--server", "http://127.0.0.1:8080"]), {
        timeoutMs: PATIENCE_MS,
      }),
    async requests() {
      const lines = (await guest.must("cat /proc/self/mountstats")).matchAll(/^\s*([A-Z_]+): (\d+) /gm);
      return new Map(lines.map(([, name = "", count]) => [name, Number(count)]));
    },
    [Symbol.asyncDispose]: () => held.disposeAsync(),
  };
}

// SPDX-License-Identifier: GPL-2.0-or-later
import { settlesWithin } from "../../../lib/std/timeout.ts";
import { must, run } from "../../../scripts/command.ts";
import { unpackedPackages } from "../../../scripts/kernel_guest/image.ts";
import { Realm } from "../../../scripts/lab/realm.ts";
import { until } from "../../../scripts/lab/until.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** nfs-ganesha, which serves NFSv4 from user space, on the loopback device of a realm of its own. */
export class NfsServer implements AsyncDisposable {
  #process: Deno.ChildProcess | undefined;

  private constructor(readonly realm: Realm, readonly directory: TempDir) {}

  /** The directory of this machine that clients mount as "/vms". */
  get exported(): string {
    return this.directory.at("vms");
  }

  /** @param leaseS for how long it keeps the locks of a silent client. Its grace period is as long. */
  static async start(leaseS: number): Promise<NfsServer> {
    const packages = await unpackedPackages(["nfs-ganesha", "nfs-ganesha-vfs"]);
    await using held = new AsyncDisposableStack();
    const directory = held.use(await TempDir.create("/var/tmp")); // /tmp may be a tmpfs, which cannot be exported
    const realm = await Realm.start(`nfs-${crypto.randomUUID()}`, ["mount", "net"]);
    held.defer(() => realm.end());
    const server = new NfsServer(realm, directory);
    await realm.ip(["link set lo up"]);
    await Deno.mkdir(`${server.exported}/ds`, { recursive: true });
    const layers = `mount -t proc proc /proc
      for top in usr etc; do [ ! -d "$0/$top" ] || mount -t overlay -o "lowerdir=$0/$top:/$top" overlay /$top; done
      for own in /run /var/lib; do mount -t tmpfs tmpfs $own; done
      mkdir -p /run/ganesha /var/lib/nfs/ganesha`;
    await must(realm.enter(["mount", "pid"], ["sh", "-ec", layers, packages]));
    await Deno.writeTextFile(
      directory.at("ganesha.conf"),
      `NFS_CORE_PARAM { Protocols = 4; Enable_NLM = false; Enable_RQUOTA = false; }
      NFSv4 { Lease_Lifetime = ${leaseS}; Grace_Period = ${leaseS}; Only_Numeric_Owners = true; }
      EXPORT {
        Export_Id = 1; Path = "${server.exported}"; Pseudo = /vms; Access_Type = RW; Squash = No_Root_Squash;
        SecType = sys; FSAL { Name = VFS; }
      }\n`,
    );
    await server.resume();
    held.move();
    return server;
  }

  /** Starts the server process, and waits until it listens. It remembers its clients from before. */
  async resume(): Promise<void> {
    const [configuration, log] = [this.directory.at("ganesha.conf"), this.directory.at("ganesha.log")];
    const [program = "", ...args] = this.realm.enter(
      ["mount", "net", "pid"],
      ["ganesha.nfsd", "-F", "-f", configuration, "-L", log, "-p", "/run/ganesha/pid"],
    );
    this.#process = new Deno.Command(program, { args, stdin: "null" }).spawn();
    const { status } = this.#process;
    await until("the NFS server to listen", async () => {
      if (await settlesWithin(100, status)) throw new Error("It has ended");
      const { stdout } = await run(this.realm.enter(["net"], ["ss", "-Hltn", "sport", "2049"]));
      return stdout !== "" || undefined;
    }, 120_000).catch(async (cause) => {
      throw new Error(await Deno.readTextFile(log), { cause });
    });
  }

  /** Kills the server process, as a crash would. */
  async crash(): Promise<void> {
    await must(this.realm.enter(["mount", "pid"], ["sh", "-c", "kill -KILL $(cat /run/ganesha/pid)"]));
    await this.#process?.status;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.realm.end();
    await this.#process?.status;
    await this.directory[Symbol.asyncDispose]();
  }
}

// SPDX-License-Identifier: GPL-2.0-or-later
import { run } from "./run.ts";
import { TempDir } from "./temp_dir.ts";

/**
 * Removes the device $1 and its directory $2 when its input ends. So it also does that if the test is killed.
 */
const CLEANUP = `
cat
if mountpoint -q "$2/mount"; then umount --lazy "$2/mount"; fi
losetup --detach "$1"
rm -r "$2"`;

/** A block device of the given size, backed by a sparse file. Needs root. */
export class LoopDevice implements AsyncDisposable {
  readonly #cleanup: Deno.ChildProcess;

  private constructor(readonly path: string, readonly backing: string, readonly dir: TempDir) {
    // A session of its own keeps Ctrl-C away from it.
    const args = ["sh", "-ec", CLEANUP, "sh", path, dir.path];
    this.#cleanup = new Deno.Command("setsid", { args, stdin: "piped" }).spawn();
  }

  static async create(sizeMiB: number): Promise<LoopDevice> {
    const dir = await TempDir.create();
    try {
      const backing = dir.at("backing");
      await Deno.writeFile(backing, new Uint8Array());
      await Deno.truncate(backing, sizeMiB << 20);
      return new LoopDevice((await run("losetup", "--find", "--show", backing)).trim(), backing, dir);
    } catch (error) {
      await dir[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Gives it a partition of 1 MiB, which the kernel forgets when the result is disposed. */
  async partition(): Promise<{ readonly path: string } & AsyncDisposable> {
    const table = new DataView(new ArrayBuffer(512)); // a master boot record with one entry
    table.setUint8(450, 0x83); // its type: Linux
    table.setUint32(454, 2_048, true); // its first sector
    table.setUint32(458, 2_048, true); // the number of its sectors
    table.setUint16(510, 0x55aa);
    {
      using file = await Deno.open(this.path, { write: true });
      await file.write(new Uint8Array(table.buffer));
      await file.sync();
    }
    await run("partx", "--add", this.path);
    return {
      path: `${this.path}p1`,
      [Symbol.asyncDispose]: async () => void await run("partx", "--delete", this.path),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cleanup.stdin.close();
    if (!(await this.#cleanup.status).success) throw new Error(`cannot remove ${this.path}`);
  }
}

/** A mounted ext4 file system of the given size, to test full file systems. Needs root. */
export class SmallFileSystem implements AsyncDisposable {
  private constructor(readonly path: string, readonly device: LoopDevice) {}

  static async create(sizeMiB: number): Promise<SmallFileSystem> {
    const device = await LoopDevice.create(sizeMiB);
    try {
      await run("mkfs.ext4", "-q", "-m", "0", device.path);
      const path = device.dir.at("mount");
      await Deno.mkdir(path);
      await run("mount", device.path, path);
      return new SmallFileSystem(path, device);
    } catch (error) {
      await device[Symbol.asyncDispose]();
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await run("umount", this.path);
    await this.device[Symbol.asyncDispose]();
  }
}

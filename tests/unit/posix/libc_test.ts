// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { errnoCode, errnoName } from "../../../lib/posix/errno.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LoopDevice } from "../../support/loop_device.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** Asserts that the call fails with the errno, and gives the message. */
function failureOf(code: string, call: () => unknown): string {
  try {
    call();
  } catch (error) {
    assert.equal(errnoCode(error), code);
    return (error as Error).message;
  }
  assert.fail(`no failure, wanted ${code}`);
}

Deno.test("a file of /proc is read completely, even if it is larger than the first buffer", () => {
  using libc = Libc.open();
  assert.match(libc.readKernelFile("/proc/meminfo"), /^MemTotal: +\d+ kB\n/);
  const symbols = libc.readKernelFile("/proc/kallsyms");
  assert.ok(symbols.length > 256 << 10, `${symbols.length} bytes`);
  assert.equal(symbols.split("\n").length, Deno.readTextFileSync("/proc/kallsyms").split("\n").length);
});

Deno.test("reading a missing or unreadable kernel file fails with its path and errno, and finding a missing one returns undefined", () => {
  using libc = Libc.open();
  const message = failureOf("ENOENT", () => libc.readKernelFile("/proc/no-such-file"));
  assert.equal(message, 'Cannot open "/proc/no-such-file": No such file or directory (ENOENT)');
  failureOf("EISDIR", () => libc.readKernelFile("/proc/self"));
  assert.equal(libc.findKernelFile("/proc/no-such-file"), undefined);
  failureOf("EISDIR", () => libc.findKernelFile("/proc/self"));
  assert.throws(() => libc.readKernelFile("/proc/meminfo\0x"), TypeError);
});

Deno.test("a directory of sysfs is listed, and a missing one has nothing", () => {
  using libc = Libc.open();
  const names = [...libc.kernelNames("/sys/kernel")].sort();
  assert.deepEqual(names, Array.from(Deno.readDirSync("/sys/kernel"), ({ name }) => name).sort());
  assert.deepEqual(libc.kernelNames("/sys/no-such-directory"), []);
});

Deno.test("a signal reaches its process, and for one that has ended this is told", async () => {
  using libc = Libc.open();
  const child = new Deno.Command("sleep", { args: ["1000"] }).spawn();
  assert.equal(libc.kill(child.pid, 9), true);
  assert.equal((await child.status).signal, "SIGKILL");
  assert.equal(libc.kill(child.pid, 9), false);
});

Deno.test("the error for a C library that cannot be loaded lists every path that was tried", () => {
  assert.throws(() => Libc.open(["/nowhere/libc.so.6", "/etc/hostname"]), {
    kind: "unavailable",
    message: /Cannot load the C library: .*\/nowhere\/libc\.so\.6.*\/etc\/hostname/s,
  });
});

Deno.test("kernel files can be read with no other permission than that for the C library", async () => {
  const libc = import.meta.resolve("../../../lib/posix/libc.ts");
  const { libcPaths } = await import("../../../lib/posix/symbols.ts");
  await using dir = await TempDir.create();
  const script = dir.at("main.ts");
  await Deno.writeTextFile(
    script,
    `import { Libc } from "${libc}"; using libc = Libc.open(); console.log(libc.readKernelFile("/proc/uptime"));`,
  );
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--no-prompt", `--allow-ffi=${libcPaths().join(",")}`, "--no-lock", "--no-config", script],
    cwd: dir.path,
  }).output();
  assert.match(new TextDecoder().decode(stdout), /^\d+\.\d+ /, new TextDecoder().decode(stderr));
});

Deno.test("two names of one file have the same identity; a copy and a symbolic link have their own", async () => {
  using libc = Libc.open();
  await using dir = await TempDir.create();
  await Deno.writeTextFile(dir.at("a"), "x");
  await Deno.link(dir.at("a"), dir.at("b"));
  await Deno.copyFile(dir.at("a"), dir.at("c"));
  await Deno.symlink("a", dir.at("s"));
  const [a, b, c, s, none] = await Promise.all(
    ["a", "b", "c", "s", "none"].map((name) => libc.identity(dir.at(name))),
  );
  assert.equal(a?.inode, BigInt((await Deno.lstat(dir.at("a"))).ino ?? 0));
  assert.deepEqual(a, b);
  assert.notDeepEqual(a, c);
  assert.notDeepEqual(a, s);
  assert.deepEqual(await libc.identity(dir.at("s"), { follow: true }), a);
  assert.equal(none, undefined);
});

Deno.test("the size and free space of a file system are reported, and undefined if the path does not exist", async () => {
  using libc = Libc.open();
  const df = new Deno.Command("df", { args: ["--output=size,avail", "-B1", "/dev/shm"] });
  const [, line = ""] = new TextDecoder().decode((await df.output()).stdout).split("\n");
  const [size, free = NaN] = line.trim().split(/ +/).map(Number);
  const { capacity, available, readOnly } = await libc.fileSystem("/dev/shm") ?? assert.fail("not told");
  assert.deepEqual([capacity, readOnly], [size, false]);
  assert.ok(Math.abs(available - free) < 16 << 20, `${available} of ${free}`);
  assert.equal(await libc.fileSystem("/no-such-directory"), undefined);
});

Deno.test("the size of a block device is read without opening it, through links below /dev but not out of it", async () => {
  using libc = Libc.open();
  await using device = await LoopDevice.create(5);
  const name = device.path.replace("/dev/", "");
  const link = `/dev/virtxd-test-${crypto.randomUUID()}`;
  const target = device.dir.at("outside");
  await Deno.symlink("/dev/null", target);
  const escape = `${link}-escape`;
  await Deno.symlink(name, link);
  await Deno.symlink(target, escape);
  const directory = `${link}-by-id`;
  await Deno.mkdir(directory);
  try {
    await Deno.symlink(`../${name}`, `${directory}/up`);
    await Deno.symlink("circle", `${directory}/circle`);
    await Deno.symlink(`../../dev/${name}`, `${directory}/out`);
    assert.equal(libc.blockDeviceBytes(`${directory}/up`), 5 << 20);
    failureOf("ELOOP", () => libc.blockDeviceBytes(`${directory}/circle`));
    failureOf("EXDEV", () => libc.blockDeviceBytes(`${directory}/out`));
    assert.equal(libc.blockDeviceBytes(device.path), 5 << 20);
    assert.equal(libc.blockDeviceBytes(link), 5 << 20);
    failureOf("EXDEV", () => libc.blockDeviceBytes(escape));
  } finally {
    await Deno.remove(link);
    await Deno.remove(escape);
    await Deno.remove(directory, { recursive: true });
  }
  failureOf("EXDEV", () => libc.blockDeviceBytes("/dev/../etc/hostname"));
  failureOf("EXDEV", () => libc.blockDeviceBytes("/etc/hostname"));
  failureOf("ENOTBLK", () => libc.blockDeviceBytes("/dev/null"));
  failureOf("ENOENT", () => libc.blockDeviceBytes("/dev/no-such-device"));
});

Deno.test("a block device has the identifier of its kind, and a partition that of its disk", async () => {
  using libc = Libc.open();
  await using device = await LoopDevice.create(5);
  const rbd = {
    "device/cluster_fsid": "7d3b5c1e-0000-4000-8000-000000000001",
    "device/pool_id": "2",
    "device/image_id": "10a7c2b1",
    "device/current_snap": "-",
  };
  const kinds: readonly (readonly [files: Readonly<Record<string, string>>, name: string | undefined])[] = [
    [{}, undefined],
    [{ "dm/uuid": "mpath-3600a1" }, "mpath-3600a1"],
    [{ "wwid": "eui.0025" }, "eui.0025"],
    [{ "wwid": "", "device/wwid": "naa.600a1" }, "naa.600a1"],
    [{ "partition": "2", "../device/wwid": "naa.600a1" }, "naa.600a1-part2"],
    [rbd, "rbd-7d3b5c1e-0000-4000-8000-000000000001-2-10a7c2b1--"],
  ];
  const number = libc.blockDeviceNumber(device.path);
  for (const [files, name] of kinds) {
    libc.findKernelFile = (path) => {
      const value = files[path.replace(`/sys/dev/block/${number}/`, "")];
      return value === undefined ? undefined : `${value}\n`;
    };
    assert.equal(libc.blockDeviceName(device.path), name);
  }
});

Deno.test("the name of an errno is found, even behind causes", () => {
  assert.equal(errnoName(28), "ENOSPC");
  assert.equal(errnoName(9999), "errno 9999");
  assert.equal(errnoCode(new Error("a", { cause: new Error("b", { cause: { code: 1 } }) })), undefined);
  let seen: unknown;
  try {
    Deno.statSync("/no-such-file");
  } catch (error) {
    seen = new Error("outer", { cause: error });
  }
  assert.equal(errnoCode(seen), "ENOENT");
});

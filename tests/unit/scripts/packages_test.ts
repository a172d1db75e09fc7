// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { must } from "../../../scripts/command.ts";
import { labPackages } from "../../../scripts/packages/names.ts";
import { backportPins, withPlannedBackports } from "../../../scripts/packages/versions.ts";
import { downloadPackages, ensurePackages, packageDependencies } from "../../../scripts/packages.ts";
import type { Progress } from "../../../scripts/progress.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** An archive of Debian packages, and until disposed an apt that knows no other, nor what is installed. */
class Archive implements AsyncDisposable {
  readonly #before = Deno.env.get("APT_CONFIG");

  private constructor(readonly dir: TempDir) {
    Deno.env.set("APT_CONFIG", dir.at("apt.conf"));
  }

  static async create(): Promise<Archive> {
    const dir = await TempDir.create();
    for (const path of ["pool", "state/lists/partial", "cache/archives/partial"]) {
      await Deno.mkdir(dir.at(path), { recursive: true });
    }
    await Deno.writeTextFile(dir.at("status"), "");
    await Deno.writeTextFile(dir.at("sources.list"), `deb [trusted=yes] copy:${dir.at("pool")} ./\n`);
    await Deno.writeTextFile(
      dir.at("apt.conf"),
      `Dir::State "${dir.path}/state"; Dir::State::status "${dir.path}/status"; Dir::Cache "${dir.path}/cache";
      Dir::Etc::SourceList "${dir.path}/sources.list"; Dir::Etc::SourceParts "/dev/null";
      Dir::Etc::Parts "/dev/null"; Dir::Etc::Main "/dev/null"; APT::Sandbox::User "root";\n`,
    );
    return new Archive(dir);
  }

  /** Offers these packages, each with its version and what it depends on, and no others. */
  async offer(
    packages: Readonly<Record<string, readonly [version: string, depends?: string]>>,
  ): Promise<void> {
    const index: string[] = [];
    for (const [name, [version, depends]] of Object.entries(packages)) {
      const control = [
        `Package: ${name}`,
        `Version: ${version}`,
        "Architecture: all",
        "Maintainer: nobody <nobody@example.org>",
        ...(depends === undefined ? [] : [`Depends: ${depends}`]),
        "Description: for a test",
      ].join("\n");
      const tree = await Deno.makeTempDir({ dir: this.dir.path });
      await Deno.chmod(tree, 0o755);
      await Deno.mkdir(`${tree}/DEBIAN`);
      await Deno.writeTextFile(`${tree}/DEBIAN/control`, `${control}\n`);
      const file = this.dir.at(`pool/${name}_${version}_all.deb`);
      await must(["dpkg-deb", "--build", tree, file]);
      const bytes = await Deno.readFile(file);
      const sha256 = createHash("sha256").update(bytes).digest("hex");
      index.push(`${control}\nFilename: ./${basename(file)}\nSize: ${bytes.length}\nSHA256: ${sha256}\n`);
    }
    await Deno.writeTextFile(this.dir.at("pool/Packages"), index.join("\n"));
  }

  /** Downloads a tool, and the kernel that another package depends on; the names of the files. */
  async download(): Promise<string[]> {
    const directory = await Deno.makeTempDir({ dir: this.dir.path });
    const files = await downloadPackages(
      async () => [...await packageDependencies("newest-kernel"), "tool"],
      directory,
    );
    for (const file of files) await must(["dpkg-deb", "--info", file]);
    return files.map((file) => basename(file)).sort();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#before === undefined) Deno.env.delete("APT_CONFIG");
    else Deno.env.set("APT_CONFIG", this.#before);
    await this.dir[Symbol.asyncDispose]();
  }
}

Deno.test("packages are those of the archive now, whether apt has no lists of them or old ones", async () => {
  await using archive = await Archive.create();
  await archive.offer({ "newest-kernel": ["1", "kernel-1 (= 1)"], "kernel-1": ["1"], tool: ["1"] });
  assert.deepEqual(await archive.download(), ["kernel-1_1_all.deb", "tool_1_all.deb"]);

  // An archive keeps some files for longer than others.
  await Deno.remove(archive.dir.at("pool/kernel-1_1_all.deb"));
  await archive.offer({ "newest-kernel": ["2", "kernel-2 (= 2)"], "kernel-2": ["2"], tool: ["2"] });
  assert.deepEqual(await archive.download(), ["kernel-2_2_all.deb", "tool_2_all.deb"]);
});

Deno.test("a release without a number, as Debian unstable is, has the packages of the newest", () => {
  const inRelease = (...lines: readonly string[]) =>
    labPackages(['NAME="Debian GNU/Linux"', ...lines].join("\n"));
  const [old, newest] = [inRelease('VERSION_ID="12"'), inRelease('VERSION_ID="13"')];
  assert.deepEqual(newest.filter((name) => !old.includes(name)), [
    "libvirt-daemon-driver-network",
    "libvirt-daemon-driver-nwfilter",
    "libvirt-daemon-driver-secret",
    "libvirt-daemon-driver-storage",
    "libvirt-daemon-plugin-sanlock",
    "util-linux-extra",
    "virtiofsd",
  ]);
  assert.deepEqual(inRelease("VERSION_CODENAME=forky"), newest);
});

Deno.test("libvirt's package names follow its version, and the others follow Debian's release", () => {
  const onDebian12 = (libvirt?: string) => labPackages('VERSION_ID="12"', libvirt);
  const backports = onDebian12("11.3.0-2~bpo12+1");
  assert.deepEqual(onDebian12("9.0.0-4+deb12u2"), onDebian12());
  assert.deepEqual(onDebian12("10.5.0-1"), onDebian12());
  assert.deepEqual(onDebian12("10.10.0-1"), backports);
  assert.deepEqual(onDebian12().filter((name) => !backports.includes(name)), ["libvirt-sanlock"]);
  assert.deepEqual(labPackages('VERSION_ID="13"').filter((name) => !backports.includes(name)), [
    "util-linux-extra",
    "virtiofsd",
  ]);
});

Deno.test("backports are preferred only for the source packages that are installed from there", () => {
  const released = "installed qemu 1:7.2+dfsg-7\nconfig-files curl 8.14.1-2~bpo12+1\n";
  assert.equal(backportPins(released), "");
  const libvirt = "installed libvirt 11.3.0-2~bpo12+1\n";
  const pins = backportPins(`${released}${libvirt}${libvirt}installed systemd 254.26-1~bpo12+1\n`);
  assert.equal(pins.split("\n")[0], "Package: src:libvirt src:systemd");
});

Deno.test("the backports in apt's plan are asked for by version, with those that are only dependencies", () => {
  const plan = [
    "Inst libcurl4 [7.88.1-10] (8.14.1-2~bpo12+1 Debian Backports:oldstable-backports [amd64])",
    "Inst curl (8.14.1-2~bpo12+1 Debian Backports:oldstable-backports [amd64])",
    "Inst libevent-core-2.1-7 (2.1.12-stable-8 Debian:12.15/oldstable [amd64])",
    "Inst tmux (3.3a-3 Debian:12.15/oldstable [amd64])",
  ].join("\n");
  assert.deepEqual(withPlannedBackports(["curl", "tmux"], plan), [
    "curl=8.14.1-2~bpo12+1",
    "tmux",
    "libcurl4=8.14.1-2~bpo12+1",
  ]);
});

Deno.test("a machine that is not amd64 is told so before anything is installed", async () => {
  const nothing: Progress = {
    step: (title) => Promise.reject(new Error(`${title} was begun`)),
    note() {},
  };
  const here = Deno.build;
  const build = (value: typeof here) => Object.defineProperty(Deno, "build", { value });
  build({ ...here, arch: "aarch64" });
  try {
    await assert.rejects(ensurePackages(nothing), /runs on amd64 only, and this machine is aarch64$/);
  } finally {
    build(here);
  }
});

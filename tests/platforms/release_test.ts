// SPDX-License-Identifier: GPL-2.0-or-later
/** `deno task release` and `deno task package` as a maintainer sees them. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import project from "../../deno.json" with { type: "json" };
import { must, run } from "../../scripts/command.ts";
import { ROOT } from "../../scripts/paths.ts";
import { verifyChecksums } from "../../scripts/release/checksums.ts";
import { SigningKey } from "../../scripts/release/signing_key.ts";
import { addRelease } from "../../scripts/release/site.ts";
import { condaProgram } from "../../scripts/test/conda.ts";
import { TempDir } from "../support/temp_dir.ts";
import { cloneTo, MAINTAINER, taskRelease, writeThrowawayKey } from "../long/support/release/maintainer.ts";

const { version } = project;
const RPMS = [`virtxd-${version}-1.aarch64.rpm`, `virtxd-${version}-1.x86_64.rpm`];
const OTHER_FILES = [
  `virtx-${version}.tgz`,
  ...["amd64", "arm64"].flatMap((arch) => [
    `virtxd-linux-${arch}`,
    `virtxd-linux-${arch}.cdx.json`,
    `virtxd_${version}_${arch}.deb`,
  ]),
];

async function sha256Of(path: string): Promise<string> {
  return createHash("sha256").update(await Deno.readFile(path)).digest("hex");
}

Deno.test("two releases of one commit have the same files, except for their signatures", async (t) => {
  await using work = await TempDir.create();
  await writeThrowawayKey(work.at("key"), "open sesame");
  await Deno.writeTextFile(work.at("passphrase"), "open sesame\n");
  const args = ["--key", "../key", "--passphrase-file", "../passphrase", "--npm-name", "@example/virtx"];
  const surroundings = { "one": "umask 022; export TZ=UTC", "the-other": "umask 077; export TZ=Asia/Tokyo" };
  for (const [name, prelude] of Object.entries(surroundings)) {
    await cloneTo(work.at(name));
    const { code, stdout, stderr } = await taskRelease(work.at(name), args, prelude);
    assert.equal(code, 0, stdout + stderr);
    assert.match(stdout, /^The platforms have last passed on .*\n {2}arm64: /m);
  }
  const one = work.at(`one/dist/release/releases/${version}`);
  const other = work.at(`the-other/dist/release/releases/${version}`);
  const sh = (script: string): Promise<string> =>
    must(["bash", "-eo", "pipefail", "-c", script], { cwd: one });

  await t.step("the signed checksums cover every file", async () => {
    await sh(
      "gpg --dearmor <../../virtxd.asc >../../key.gpg; gpgv --keyring ../../key.gpg SHA256SUMS.asc SHA256SUMS",
    );
    const checked = (await sh("sha256sum --check SHA256SUMS | cut -d: -f1")).trim().split("\n");
    assert.deepEqual(checked, [...RPMS, ...OTHER_FILES].sort());
  });

  await t.step("each architecture has its own programs and bill of materials", async () => {
    for (const [arch, rpmArch, elfMachine] of [["amd64", "x86_64", 62], ["arm64", "aarch64", 183]] as const) {
      const sha256 = await sha256Of(`${one}/virtxd-linux-${arch}`);
      const bill = JSON.parse(await Deno.readTextFile(`${one}/virtxd-linux-${arch}.cdx.json`));
      assert.equal(bill.metadata.component.hashes[0].content, sha256);
      const fromDeb = `dpkg-deb --fsys-tarfile virtxd_${version}_${arch}.deb | tar -xO ./usr/bin/virtxd`;
      const fromRpm = `rpm2archive - <virtxd-${version}-1.${rpmArch}.rpm | tar -xzO`;
      assert.equal(await sh(`${fromDeb} | sha256sum`), `${sha256}  -\n`);
      assert.equal(await sh(`${fromRpm} ./usr/bin/virtxd | sha256sum`), `${sha256}  -\n`);
      await sh(`${fromRpm} ./usr/libexec/virtxd/serf >../../serf`);
      assert.equal(Number(await sh("od -An -j18 -N2 -tu2 ../../serf")), elfMachine);
    }
  });

  await t.step("the packages name the key's owner, and the client its registry name", async () => {
    assert.equal(await sh(`dpkg-deb --field virtxd_${version}_amd64.deb Maintainer`), `${MAINTAINER}\n`);
    assert.equal(await sh(`rpm --query --queryformat '%{PACKAGER}' --package ${RPMS[0]}`), MAINTAINER);
    const manifest = JSON.parse(await sh(`tar -xzOf virtx-${version}.tgz package/package.json`));
    assert.deepEqual([manifest.name, manifest.private], ["@example/virtx", undefined]);
  });

  await t.step("the files are identical once the signatures are removed", async () => {
    await must(["rpmsign", "--delsign", ...RPMS.flatMap((name) => [`${one}/${name}`, `${other}/${name}`])]);
    const different: string[] = [];
    for (const name of [...RPMS, ...OTHER_FILES]) {
      if (await sha256Of(`${one}/${name}`) !== await sha256Of(`${other}/${name}`)) different.push(name);
    }
    assert.deepEqual(different, []);
  });
});

Deno.test("task package builds the executables and the client without dpkg and rpmbuild", async () => {
  await using work = await TempDir.create();
  await cloneTo(work.at("clone"));
  const linkPrograms = 'mkdir bin; ln -s /usr/bin/* bin; rm -f bin/{apt,dpkg,rpm}*; ln -sf "$0" bin/deno';
  await must(["bash", "-ec", linkPrograms, Deno.execPath()], { cwd: work.path });
  const options = { cwd: work.at("clone"), env: { PATH: work.at("bin") }, timeoutMs: 900_000 };
  const output = await must([Deno.execPath(), "task", "package"], options);
  const built = Array.from(output.matchAll(/^built .*\/dist\/(\S+): /gm), ([, name]) => name);
  assert.deepEqual(built, ["virtxd", "arm64/virtxd", `virtx-${version}.tgz`]);
  assert.match(output, /^no \.rpm was built: .*\nno \.deb was built: /m);

  const { code, stdout } = await taskRelease(work.at("clone"), ["--key", "key"], `PATH=${work.at("bin")}`);
  assert.equal(code, 1);
  assert.match(
    stdout,
    /^A release needs apt-ftparchive, dpkg-deb, rpmbuild, rpmsign\. On Debian: apt-get install /,
  );
});

Deno.test("task release refuses a wrong key and uncommitted files before it builds", async () => {
  await using work = await TempDir.create();
  await cloneTo(work.at("clone"));
  await writeThrowawayKey(work.at("key"), "open sesame");
  await Deno.writeTextFile(work.at("wrong"), "open barley\n");
  await Deno.mkdir(work.at("tmp"));
  const assertRefused = async (args: readonly string[], reason: RegExp): Promise<void> => {
    const { code, stdout } = await taskRelease(work.at("clone"), args, `export TMPDIR=${work.at("tmp")}`);
    assert.match(stdout, reason);
    assert.doesNotMatch(stdout, /build the executable/);
    assert.equal(code, 1);
  };
  await assertRefused(["--key", "../none"], /^Cannot sign with the key in .*\/none: .*No such file/m);
  await assertRefused(["--key", "../wrong"], /no valid OpenPGP data/);
  await assertRefused(["--key", "../key"], /add --passphrase-file/);
  await assertRefused(["--key", "../key", "--passphrase-file", "../wrong"], /Bad passphrase/);
  await Deno.writeTextFile(work.at("clone/lib/forgotten.ts"), "");
  await assertRefused(["--key", "../key"], /not committed:\n {2}lib\/forgotten\.ts/);
  assert.equal(
    await must(["find", work.at("tmp"), "-name", "virtxd-key-*"]),
    "",
    "a copy of the key is left",
  );
});

/** Makes a .deb and an .rpm without files. */
async function emptyPackages(directory: string, version: string): Promise<readonly string[]> {
  await Deno.mkdir(`${directory}/root/DEBIAN`, { recursive: true });
  const control =
    `Package: virtxd\nVersion: ${version}\nArchitecture: amd64\nMaintainer: ${MAINTAINER}\nDescription: -\n`;
  await Deno.writeTextFile(`${directory}/root/DEBIAN/control`, control);
  const spec =
    `Name: virtxd\nVersion: ${version}\nRelease: 1\nSummary: -\nLicense: -\n%description\n%files\n`;
  await Deno.writeTextFile(`${directory}/spec`, spec);
  await must(["dpkg-deb", "--build", "root", "."], { cwd: directory });
  await must(["rpmbuild", "-bb", `--define=_topdir ${directory}`, "spec"], { cwd: directory });
  return [
    `${directory}/virtxd_${version}_amd64.deb`,
    `${directory}/RPMS/x86_64/virtxd-${version}-1.x86_64.rpm`,
  ];
}

Deno.test("a release keeps the earlier ones installable, and signs nothing that somebody else has added", async () => {
  await using work = await TempDir.create();
  await writeThrowawayKey(work.at("key"));
  await writeThrowawayKey(work.at("other-key"));
  await using key = await SigningKey.open(work.at("key"));
  await using otherKey = await SigningKey.open(work.at("other-key"));
  const site = { directory: work.at("site"), url: undefined };
  const add = async (version: string, signer: SigningKey = key): Promise<string> => {
    const packages = await emptyPackages(work.at(version), version);
    return await addRelease(site, version, { executables: new Map(), packages }, signer);
  };
  const first = await add("1.0.0");
  await assert.rejects(add("1.0.0"), /Cannot release 1\.0\.0 again/);
  await assert.rejects(add("1.1.0", otherKey), /this key has not signed its SHA256SUMS/);
  const strangers = await emptyPackages(work.at("site/uploads"), "9.9.9");
  await must(["cp", ...strangers, first]);
  await assert.rejects(
    add("1.1.0"),
    /differs from its SHA256SUMS in virtxd-9\.9\.9-1\.x86_64\.rpm, virtxd_9\.9\.9_amd64\.deb/,
  );
  await must(["find", first, "-name", "*9.9.9*", "-delete"]);

  await add("1.1.0");
  await verifyChecksums(first, key);
  const listed = async (script: string): Promise<string> =>
    await must(["sh", "-ec", script], { cwd: site.directory });
  assert.equal(
    await listed("sed -n 's/^Version: //p' dists/stable/main/binary-amd64/Packages | sort"),
    "1.0.0\n1.1.0\n",
  );
  assert.equal(
    await listed("zcat repodata/*primary.xml.gz | grep -o 'releases/[0-9.]*\\|uploads' | sort"),
    "releases/1.0.0\nreleases/1.1.0\n",
  );
});

Deno.test("the release workflow passes actionlint", async () => {
  const actionlint = await condaProgram("actionlint", "1.7.12", "actionlint");
  const { code, stdout, stderr } = await run([actionlint, `${ROOT}/.github/workflows/release.yml`]);
  assert.equal(code, 0, stdout + stderr);
});

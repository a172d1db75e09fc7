// SPDX-License-Identifier: GPL-2.0-or-later
/** The real daemon on libvirt's test driver, with a mirror on loopback. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import { must } from "../../../../scripts/command.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { answerTo } from "../../../support/api_fuzz.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

/** The test driver cannot attach a cloud-init seed. */
const NO_SEED = "--user none --ssh-key none";
const OTHER = "0".repeat(64);

/** Each distribution's directory, image, checksum file and its format. FILE and SUM are filled in. */
const LAYOUTS: Readonly<Record<string, readonly [string, string, string, string]>> = {
  debian: [
    "cloud.debian.org/images/cloud/trixie/latest",
    "debian-13-generic-amd64.qcow2",
    "SHA512SUMS",
    `${OTHER}${OTHER}  debian-13-generic-amd64.json\nSUM  FILE\n`,
  ],
  ubuntu: [
    "cloud-images.ubuntu.com/releases/resolute/release",
    "ubuntu-26.04-server-cloudimg-amd64.img",
    "SHA256SUMS",
    `${OTHER} *FILE.manifest\nSUM *FILE\n`,
  ],
  fedora: [
    "dl.fedoraproject.org/pub/fedora/linux/releases/44/Cloud/x86_64/images",
    "Fedora-Cloud-Base-Generic-44-1.7.x86_64.qcow2",
    "Fedora-Cloud-44-1.7-x86_64-CHECKSUM",
    `-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\nSHA256 (other.raw.xz) = ${OTHER}\n` +
    "# FILE: 196616 bytes\nSHA256 (FILE) = SUM\n-----BEGIN PGP SIGNATURE-----\n",
  ],
  almalinux: [
    "repo.almalinux.org/almalinux/10/cloud/x86_64/images",
    "AlmaLinux-10-GenericCloud-latest.x86_64.qcow2",
    "CHECKSUM",
    `${OTHER}  AlmaLinux-10-OpenNebula-latest.x86_64.qcow2\nSUM  FILE\n`,
  ],
  rocky: [
    "dl.rockylinux.org/pub/rocky/10/images/x86_64",
    "Rocky-10-GenericCloud-Base.latest.x86_64.qcow2",
    "FILE.CHECKSUM",
    "# FILE: 196616 bytes\nSHA256 (FILE) = SUM\n",
  ],
  opensuse: [
    "download.opensuse.org/distribution/leap/16.0/appliances",
    "Leap-16.0-Minimal-VM.x86_64-Cloud.qcow2",
    "FILE.sha256",
    "SUM  Leap-16.0-Minimal-VM.x86_64-Cloud-Build1.2.qcow2\n",
  ],
};

const UNLISTED: typeof LAYOUTS = {
  "fedora-40": [
    "dl.fedoraproject.org/pub/archive/fedora/linux/releases/40/Cloud/x86_64/images",
    "Fedora-Cloud-Base-Generic.x86_64-40-1.14.qcow2",
    "Fedora-Cloud-40-1.14-x86_64-CHECKSUM",
    "SHA256 (FILE) = SUM\n",
  ],
  "fedora-45": [
    "dl.fedoraproject.org/pub/fedora/linux/releases/45/Cloud/x86_64/images",
    "Fedora-Cloud-Base-Generic-45-1.3.x86_64.qcow2",
    "Fedora-Cloud-45-1.3-x86_64-CHECKSUM",
    "SHA256 (FILE) = SUM\n",
  ],
  "ubuntu-25.10": [
    "cloud-images.ubuntu.com/releases/25.10/release",
    "ubuntu-25.10-server-cloudimg-amd64.img",
    "SHA256SUMS",
    "SUM *FILE\n",
  ],
};

function mirrorFiles(image: Uint8Array<ArrayBuffer>): ReadonlyMap<string, BodyInit> {
  const files = new Map<string, BodyInit>();
  for (const [directory, file, checksumFile, format] of Object.values({ ...LAYOUTS, ...UNLISTED })) {
    const index = ["Fedora-Cloud-Base-UEFI-UKI-45-1.3.x86_64.qcow2", file, checksumFile];
    files.set(`/${directory}/`, index.map((name) => `<a href="${name}">${name.slice(0, 20)}</a>`).join());
    const digest = createHash(checksumFile.includes("512") ? "sha512" : "sha256").update(image).digest("hex");
    files.set(`/${directory}/${file}`, image);
    files.set(
      `/${directory}/${checksumFile.replace("FILE", file)}`,
      format.replace("SUM", digest).replaceAll("FILE", file),
    );
  }
  return files;
}

Deno.test("launch", async (t) => {
  await using home = await TempDir.create();
  await must(["qemu-img", "create", "-f", "qcow2", home.at("image"), "8M"]);
  const files = mirrorFiles(await Deno.readFile(home.at("image")));
  const requests: string[] = [];
  let fault: (path: string) => BodyInit | false = () => false;
  await using mirror = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const { pathname } = new URL(url);
    requests.push(pathname);
    return new Response(fault(pathname) || files.get(pathname), { status: files.has(pathname) ? 200 : 404 });
  });
  await using daemon = await SecuredDaemon.start({
    args: ["--image-mirror", `http://127.0.0.1:${mirror.addr.port}/`],
  });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: home.path };
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    return code === 0 ? stdout.trim() : `exit ${code}: ${stderr}`;
  };
  const launch = (words: string): Promise<string> =>
    virtx(`launch ${words} --memory 64MiB --net network=default --ssh-timeout none`);
  const inventory = async (): Promise<readonly string[]> => [
    await virtx("vm list -o name"),
    await virtx("network list -o name"),
    await must(["find", daemon.root.path, "-name", "download", "-o", "-name", "*.qcow2"]),
  ];
  const empty = await inventory();

  await t.step("mistakes and dry runs download and create nothing", async () => {
    assert.match(await launch("debain"), /"debain".*debian.*Built in: debian-13/s);
    assert.match(await launch("debian --dry-run"), /name: debian1.*debian-13/s);
    await assert.rejects(Deno.stat(home.at(".ssh")));
    assert.match(await launch("debian --cdrom /vms/ds/none.iso"), /^exit .*none\.iso/s);
    assert.deepEqual([requests, await inventory()], [[], empty]);
  });

  await t.step("an operator cannot make a host download", async () => {
    const token = await daemon.createToken("ops", "operator");
    const vmdef = {
      ...SMALL_VMDEF,
      osdisk: { ...SMALL_VMDEF.osdisk, image: "debian-13", man: 1, prov: 1, size: 64 },
    };
    using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
    const headers = { "authorization": `Bearer ${token}`, "content-type": "application/json" };
    const answer = await fetch(`${daemon.url}/launch`, {
      client,
      method: "POST",
      headers,
      body: JSON.stringify({ vmdef }),
    });
    assert.match(await answer.text(), /ask an administrator/);
    assert.deepEqual([answer.status, requests], [403, []]);
  });

  await t.step("a failed or cancelled download leaves nothing", async () => {
    assert.match(await launch("debian/12"), /Cannot download Debian 12: .*404.*image-mirror/);
    fault = () => "<html>Please sign in</html>";
    assert.match(await launch("debian"), /has no checksum for debian-13/);
    fault = (path) => path.endsWith(".qcow2") && "damaged";
    assert.match(await virtx("launch debian --memory 64MiB"), /^exit .*checksum/s);
    fault = (path) =>
      path.endsWith(".qcow2") && new ReadableStream({ start: (body) => body.enqueue(new Uint8Array(9)) });
    requests.length = 0;
    const operation = await launch("debian --no-wait -q");
    await until("the download", () => requests[1], 60_000);
    assert.match(await virtx(`operation cancel ${operation}`), /cancelled/);
    fault = () => false;
    assert.deepEqual(await inventory(), empty);
  });

  await t.step("each distribution launches, with its user and a new key", async () => {
    const key = (await Deno.readTextFile(home.at(".ssh/id_ed25519.pub"))).trim();
    for (const family of Object.keys(LAYOUTS)) {
      assert.match(
        await launch(`${family} ${NO_SEED}`),
        new RegExp(`^${family}1: running.*\nLog in with: virtx vm ssh ${family}1$`),
      );
      const { cloud_init } = JSON.parse(await launch(`${family} --dry-run -o json`));
      assert.deepEqual(cloud_init, { user: family, ssh_keys: [key] });
    }
  });

  await t.step(
    "unlisted releases launch too, unless the cluster has its own image of that name",
    async () => {
      const userOf = async (image: string): Promise<string> =>
        JSON.parse(await launch(`${image} --dry-run -o json`)).cloud_init.user;
      assert.equal(await userOf("opensuse/16.1"), "opensuse");
      for (const release of Object.keys(UNLISTED)) {
        assert.match(await launch(`${release} ${NO_SEED}`), /^\w+: running/);
        assert.equal(await userOf(release), release.split("-")[0]);
      }
      assert.match(await launch("fedora --dry-run"), /fedora-44/);
      assert.match(await launch("debian-14"), /Cannot download Debian 14: .*forky.*404. Check the release/);
      assert.match(await launch("rocky-9/../8"), /No distribution or image named/);

      const from = `http://127.0.0.1:${mirror.addr.port}/${LAYOUTS.debian?.slice(0, 2).join("/")}`;
      const checksum = createHash("sha256").update(await Deno.readFile(home.at("image"))).digest("hex");
      assert.doesNotMatch(
        await virtx(`image add ubuntu-22.04 ${from} --checksum ${checksum}`),
        /^exit/,
      );
      assert.equal(await userOf("ubuntu-22.04"), "user");
      assert.match(await launch("ubuntu/22.04"), /No distribution or image named/);
    },
  );

  await t.step("without the mirror, only downloaded distributions launch", async () => {
    await mirror.shutdown();
    assert.match(await launch(`debian --linked ${NO_SEED}`), /^debian2: running/);
    assert.match(await launch("rocky-9"), /Cannot download Rocky Linux 9: .*refused/i);
  });

  await t.step("a guest without SSH keeps running, and the command fails", async () => {
    const said = await virtx(
      `launch debian mute ${NO_SEED} --memory 64MiB --net network=default --ssh-timeout 1s`,
    );
    assert.match(said, /^exit .*no answer within 1 s.*vm console mute --log/s);
    assert.equal(await virtx("vm get mute -o template={state}"), "running");
  });

  await t.step("the fuzzer can cancel a wait for SSH, which leaves the guest running", async () => {
    const osdisk = { ...SMALL_VMDEF.osdisk, image: "debian-13", man: 1, prov: 1, size: 64 };
    const nets = [{ name: "default", nettype: NetType.network, model: NetModel.virtio, mac: "" }];
    const body = JSON.stringify({
      vmdef: { ...SMALL_VMDEF, name: "slow", osdisk, nets },
      ssh_timeout: 3_600,
    });
    const headers = { "content-type": "application/json" };
    const request = new Request("http://localhost/launch", { method: "POST", headers, body });
    using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
    const send = (request: Request) => fetch(request, { client });
    const answer = await answerTo(request, { base: "http://localhost", send });
    assert.match(`${await answer.text()} ${[...answer.headers]}`, /wait for SSH ended: .*cancelled/);
    assert.equal(await virtx("vm get slow -o template={state}"), "running");
  });

  await t.step("a VM that cannot start is deleted", async () => {
    // No network agent runs here.
    assert.match(
      await virtx(`launch debian doomed ${NO_SEED} --memory 64MiB`),
      /^exit .*the new VM was deleted/s,
    );
    assert.doesNotMatch(await virtx("vm list -o name"), /doomed/);
  });

  await t.step("an operator's upload does not pass for a distribution", async () => {
    const directory = await must(["find", daemon.root.path, "-type", "d", "-name", "fedora-44"]);
    assert.ok(directory);
    await Deno.writeTextFile(`${directory.trim()}/owner`, "ops");
    assert.match(await launch("fedora"), /not the official Fedora 44/);
  });
});

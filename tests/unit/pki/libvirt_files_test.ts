// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LibvirtFiles, withTlsSettings } from "../../../lib/pki/libvirt_files.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { certifiedQemu, securedHost } from "./support/credentials.ts";

const QEMU_USER = 64_055;
const LIBVIRT_NAMES = [
  "CA/cacert.pem",
  "libvirt/servercert.pem",
  "libvirt/private/serverkey.pem",
  "libvirt/clientcert.pem",
  "libvirt/private/clientkey.pem",
];

/** The tree of a host on which libvirt has run. */
async function hostTree(): Promise<TempDir> {
  const root = await TempDir.create();
  await Deno.mkdir(root.at("var/lib/libvirt/qemu"), { recursive: true });
  await Deno.chown(root.at("var/lib/libvirt/qemu"), QEMU_USER, QEMU_USER);
  return root;
}

async function accessOf(path: string): Promise<string> {
  const { mode, uid } = await Deno.stat(path);
  return `${((mode ?? 0) & 0o777).toString(8)} ${uid}`;
}

Deno.test("libvirt finds certificate and key in one file, which only root can read", async () => {
  await using root = await hostTree();
  const files = new LibvirtFiles(root.path);
  const { credentials } = await securedHost();
  assert.deepEqual(await files.installForLibvirt(credentials), { changed: true, foreign: [] });
  const pki = root.at("etc/pki");
  assert.equal(await Deno.readTextFile(`${pki}/CA/cacert.pem`), credentials.trusted);
  for (const name of LIBVIRT_NAMES.slice(1)) {
    assert.equal(await Deno.readTextFile(`${pki}/${name}`), credentials.certificate + credentials.key);
    assert.equal(await accessOf(`${pki}/${name}`), "600 0");
  }
  assert.equal(
    new Set(await Promise.all(LIBVIRT_NAMES.slice(1).map((name) => Deno.realPath(`${pki}/${name}`)))).size,
    1,
  );
  assert.deepEqual(await files.installForLibvirt(credentials), { changed: false, foreign: [] });
});

Deno.test("a renewal replaces certificate and key at the same instant", async () => {
  await using root = await hostTree();
  const files = new LibvirtFiles(root.path);
  const old = await securedHost();
  await files.installForLibvirt(old.credentials);
  const path = root.at("etc/pki/libvirt/servercert.pem");
  using reader = await Deno.open(path); // as libvirt, at this moment
  const renewed = await securedHost({ authority: old.authority });
  assert.deepEqual(await files.installForLibvirt(renewed.credentials), { changed: true, foreign: [] });
  assert.equal(
    await new Response(reader.readable).text(),
    old.credentials.certificate + old.credentials.key,
    "a file was changed instead of replaced",
  );
  assert.equal(await Deno.readTextFile(path), renewed.credentials.certificate + renewed.credentials.key);
  const left = await Array.fromAsync(Deno.readDir(root.at("etc/pki/libvirt/private")), ({ name }) => name);
  assert.deepEqual(left.sort(), ["clientkey.pem", "serverkey.pem", "virtx.pem"]);
});

Deno.test("QEMU's user can read its key, and nobody else", async () => {
  await using root = await hostTree();
  const files = new LibvirtFiles(root.path);
  const { authority } = await securedHost();
  const qemu = await certifiedQemu(authority);
  assert.deepEqual(await files.installForQemu(qemu), { changed: true, foreign: [] });
  const directory = root.at("etc/pki/qemu");
  assert.equal(await accessOf(`${directory}/server-key.pem`), `400 ${QEMU_USER}`);
  assert.equal(await accessOf(`${directory}/ca-cert.pem`), "644 0");
  assert.equal(await accessOf(directory), "755 0");
  assert.equal(await Deno.readTextFile(`${directory}/client-cert.pem`), qemu.certificate + qemu.key);

  await Deno.chown(root.at("var/lib/libvirt/qemu"), 0, 0); // user = "root" in qemu.conf
  assert.deepEqual(await files.installForQemu(qemu), { changed: true, foreign: [] });
  assert.equal(await accessOf(`${directory}/server-key.pem`), "400 0");
});

Deno.test("certificates of an administrator are reported, and nothing is written beside them", async () => {
  const { credentials } = await securedHost();
  for (const name of LIBVIRT_NAMES) {
    await using root = await hostTree();
    const path = root.at(`etc/pki/${name}`);
    await Deno.mkdir(path.slice(0, path.lastIndexOf("/")), { recursive: true });
    await Deno.writeTextFile(path, "an administrator's");
    const files = new LibvirtFiles(root.path);
    assert.deepEqual(await files.installForLibvirt(credentials), { changed: false, foreign: [path] });
    assert.equal(await Deno.readTextFile(path), "an administrator's");
    const found = await Promise.all(
      LIBVIRT_NAMES.map((other) => Deno.lstat(root.at(`etc/pki/${other}`)).then(() => [other], () => [])),
    );
    assert.deepEqual(found.flat(), [name]);

    await Deno.remove(path);
    await Deno.symlink("/nowhere/else.pem", path);
    assert.deepEqual((await files.installForLibvirt(credentials)).foreign, [path]);
  }
});

Deno.test("libvirtd.conf gets the line that TLS needs, once, instead of another value", () => {
  const line = "tls_no_sanity_certificate = 1\n";
  assert.equal(withTlsSettings(""), line);
  assert.equal(withTlsSettings('auth_tls = "none"'), `auth_tls = "none"\n${line}`);
  const commented = "#tls_no_sanity_certificate = 1\nmax_clients = 5\n";
  assert.equal(withTlsSettings(commented), commented + line);
  assert.equal(withTlsSettings(`tls_no_sanity_certificate=0\n# more\n`), `# more\n${line}`);
  for (const text of [commented + line, "tls_no_sanity_certificate=1"]) {
    assert.equal(withTlsSettings(text), text);
  }
});

Deno.test("QEMU gets Diffie-Hellman parameters, unless the administrator has provided some", async () => {
  await using root = await hostTree();
  const files = new LibvirtFiles(root.path);
  const qemu = await certifiedQemu((await securedHost()).authority);
  const path = root.at("etc/pki/qemu/dh-params.pem");
  await files.installForQemu(qemu);
  assert.match(await Deno.readTextFile(path), /^-----BEGIN DH PARAMETERS/);
  assert.equal(await accessOf(path), "644 0");
  assert.ok((await files.paths()).includes(path));
  await Deno.remove(path);
  await Deno.writeTextFile(path, "theirs");
  assert.ok(!(await files.paths()).includes(path), "leave would remove it");
  assert.deepEqual(await files.installForQemu(qemu), { changed: false, foreign: [] });
  assert.equal(await Deno.readTextFile(path), "theirs");
});

// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { filesOutsideBackups, unknownFiles } from "../../../lib/domain_xml/unknown_files.ts";
import { parsePlatform } from "../../../lib/domain_xml/platform.ts";
import { readXml } from "../../../lib/domain_xml/xml/read.ts";

const domain = (content: string) => `<domain type='kvm' xmlns:qemu='urn:qemu'>${content}</domain>`;
const devices = (content: string) => `<devices>${content}</devices>`;
const commandLine = (...values: string[]) =>
  `<qemu:commandline>${values.map((value) => `<qemu:arg value='${value}'/>`).join("")}</qemu:commandline>`;
const found = (content: string) =>
  unknownFiles(readXml(domain(content), "domain")).map(({ element, path }) => `${element} ${path}`);

const PSTORE = devices("<pstore backend='acpi-erst'><path>/var/lib/p.raw</path></pstore>");

Deno.test("unknown elements that name files are found, also inside known ones", () => {
  for (
    const [content = "", expected] of [
      [PSTORE, "devices/pstore/path /var/lib/p.raw"],
      ["<os><keystore path='/srv/k'/></os>", "os/keystore /srv/k"],
      ["<future file='k'/>", "future k"],
      ["<future at='/usr/../srv/k'/>", "future /usr/../srv/k"],
      [devices("<interface><state file='/srv/s'/></interface>"), "devices/interface/state /srv/s"],
      [devices("<disk><journal file='/srv/j'/></disk>"), "devices/disk/journal /srv/j"],
      ["<os><loader type='pflash' readonly='no'>/srv/OVMF.fd</loader></os>", "os/loader /srv/OVMF.fd"],
      [commandLine("-drive", "if=none,file=/srv/d.img,id=d"), "qemu:commandline/qemu:arg /srv/d.img"],
      [commandLine("-blockdev", '{"driver":"file","filename":"/srv/d"}'), "qemu:commandline/qemu:arg /srv/d"],
      [commandLine("-hdb", "/srv/d.img"), "qemu:commandline/qemu:arg /srv/d.img"],
    ]
  ) assert.deepEqual(found(content), [expected]);
});

Deno.test("the paths that ordinary VMs have are not unknown files", () => {
  const harmless = [
    "<title>/srv</title><description>/srv/notes</description><metadata><a path='/srv/a'/></metadata>",
    "<resource><partition>/machine</partition></resource>",
    "<sysinfo type='fwcfg'><entry name='opt/com.coreos/config' file='/var/lib/a.ign'/></sysinfo>",
    "<blkiotune><device><path>/dev/sda</path></device></blkiotune>",
    "<os><loader readonly='yes' type='pflash'>/opt/CODE.fd</loader><nvram template='/opt/V.fd'>/var/v.fd</nvram></os>",
    "<os><varstore path='/var/v.json'/><kernel>/srv/k</kernel><cmdline>/init quiet</cmdline></os>",
    commandLine("-fw_cfg", "name=opt/a,file=/var/lib/a.ign", "-acpitable", "file=/srv/slic.bin"),
    commandLine("-chardev", "socket,id=a,path=/tmp/a.sock", "-device", "e1000,romfile=/srv/a.rom"),
    commandLine("-object", "input-linux,id=k,evdev=/dev/input/event1", "-object", "secret,id=s,file=/etc/s"),
    "<qemu:commandline><qemu:env name='XDG_RUNTIME_DIR' value='/tmp/user'/></qemu:commandline>",
    devices(`<emulator>/opt/qemu</emulator>
      <disk><source file='/srv/a'><reservations><source path='/var/lib/pr'/></reservations></source>
        <backingStore><source file='/srv/b'/><backingStore><source file='/srv/c'/></backingStore></backingStore>
        <mirror file='/srv/m'><source file='/srv/m'/></mirror><serial>/1</serial></disk>
      <interface><source path='/tmp/vhost'/><script path='/etc/up'/><rom file='/srv/r'/>
        <backend logFile='/var/log/p'/></interface>
      <serial type='file'><source path='/var/log/s'/><log file='/var/log/l'/></serial>
      <console tty='/dev/pts/1'><source path='/dev/pts/1'/></console>
      <channel><source path='/var/lib/libvirt/qemu/channel/a'/><target name='/a'/></channel>
      <graphics passwd='/secret' socket='/var/lib/v'><listen socket='/var/lib/v'/></graphics>
      <audio type='file' path='/tmp/a.wav'/><rng><backend>/srv/random</backend></rng>
      <lease><target path='/srv/lease'/></lease><shmem><server path='/tmp/s'/></shmem>
      <tpm><backend type='emulator'><source type='dir' path='/srv/tpm'/></backend></tpm>
      <filesystem><binary path='/opt/virtiofsd'/><source dir='/srv'/><target dir='/mnt'/></filesystem>`),
  ];
  for (const content of harmless) assert.deepEqual(found(content), [], content);
});

Deno.test("an unknown file ties a VM to its host, unless it is on shared storage", () => {
  assert.match(parsePlatform(domain(PSTORE)).bound.join(), /\/var\/lib\/p\.raw .* <devices\/pstore\/path>/);
  assert.deepEqual(parsePlatform(domain(PSTORE.replace("/var/lib", "/vms/ds"))).bound, []);
});

Deno.test("a backup lacks unknown files on shared storage too, and persistent memory", () => {
  const content = PSTORE.replace("/var/lib", "/vms/ds")
    .replace("</devices>", "<memory model='nvdimm'><source><path>/vms/ds/n</path></source></memory>$&");
  const files = filesOutsideBackups(readXml(domain(content), "domain"));
  assert.deepEqual(files.map(({ path }) => path), ["/vms/ds/p.raw", "/vms/ds/n"]);
});

Deno.test("a local varstore without a template prevents only a live migration", () => {
  const platform = (attributes: string) => parsePlatform(domain(`<os><varstore ${attributes}/></os>`));
  assert.match(platform("path='/var/v.json'").unmovable.join(), /without a template/);
  assert.deepEqual(platform("path='/var/v.json'").bound, []);
  assert.deepEqual(platform("path='/var/v.json' template='/usr/t.json'").unmovable, []);
  assert.deepEqual(platform("path='/vms/ds/nvram/a.fd'").unmovable, []);
});

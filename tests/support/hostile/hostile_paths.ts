// SPDX-License-Identifier: GPL-2.0-or-later
const UUID = "6ba7b810-9dad-41d1-80b4-00c04fd430c8";

export const OTHER_EXTENSIONS: readonly string[] = ["a", "a.vmdk", "a.raw.sh", "a.raw ", "RAW.RAW"].map((
  name,
) => `/vms/ds/${name}`);

/** Paths that no disk may have: they lead out of /vms/ds, to virtxd's own files, or to none that it knows. */
export const HOSTILE_PATHS: readonly string[] = [
  // out of the directory
  "/vms/ds/../a.raw",
  "/vms/ds/sub/../../a.raw",
  "/vms/ds/sub/../../../etc/shadow.raw",
  "/vms/ds/..",
  "/vms/ds/../ds/a.raw",
  "/vms/ds/a/../../ds/a.raw",
  "/vms/ds/a.raw/..",
  "/../vms/ds/a.raw",
  "/vms/./ds/a.raw",
  "/vms//ds/a.raw",
  "//vms/ds/a.raw",
  "/vms/ds//a.raw",
  "/vms/ds/./a.raw",
  "/vms/ds/a.raw/",
  "/vms/ds/a.raw/.",
  "/vms/ds/",
  "/vms/ds",
  "/vms",
  "/",
  "",
  // elsewhere
  "/vms/xml/a.raw",
  "/vms/dsa.raw",
  "/vms/DS/a.raw",
  "/VMS/ds/a.raw",
  "/etc/a.raw",
  "/etc/shadow",
  "/proc/self/fd/0",
  "/proc/1/root/vms/ds/a.raw",
  "/sys/power/state",
  "/var/lib/virtxd/pki/host.pem",
  "/run/virtxd/virtxd.sock",
  "/dev",
  "/dev/",
  "/dev/../etc/shadow",
  "/dev/./sda",
  "/dev//sda",
  "vms/ds/a.raw",
  "./a.raw",
  "../a.raw",
  "~/a.raw",
  " /vms/ds/a.raw",
  // what QEMU and other programs take for more than a path
  'json:{"driver":"file","filename":"/etc/shadow"}.raw',
  "nbd:localhost:10809.raw",
  "nbd+unix:///?socket=/run/a.raw",
  "rbd:pool/a.raw",
  "fat:rw:/etc.raw",
  "file:/vms/ds/a.raw",
  "file:///vms/ds/a.raw",
  "https://localhost/a.iso",
  "ssh://root@localhost/a.raw",
  // characters
  "/vms/ds/a.raw\0",
  "/vms/ds/a\0.raw",
  "/vms/ds/a\n.raw",
  "/vms/ds/a\r.raw",
  "/vms/ds/\x1b[2J.raw",
  "/vms/ds/a\x7f.raw",
  `/vms/ds/${"a".repeat(252)}.raw`,
  // no images, by their names
  "/vms/ds/.raw",
  ...OTHER_EXTENSIONS,
  // virtxd's own
  `/vms/ds/ci/${UUID}/seed.iso`,
  "/vms/ds/ci/a.raw",
  "/vms/ds/.virtxd/a.raw",
  `/vms/ds/pool/.virtxd/trash/${UUID}/0.raw`,
];

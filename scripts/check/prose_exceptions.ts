// SPDX-License-Identifier: GPL-2.0-or-later
/** The places that may look at the words of a text. See prose.ts. */

/** These read texts that have no fields. */
export const PLAIN_TEXTS: readonly string[] = [
  "lib/model/plain_texts.ts",
  "lib/model/quoted_text.ts",
  "lib/api/privacy/undeclared_terms.ts",
];

/** By the reason: files below lib/, and a part of the source of each pattern that is allowed there. */
export const OTHER_TEXTS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "libvirt or QEMU wrote the text": {
    "cli/core/failure.ts": ["pattern"],
    "host/cpu_support.ts": ["required features"],
    "host/definition.ts": ["<disk type"],
    "libvirt/crash_cause.ts": ["assert|abort"],
    "libvirt/device_probe.ts": ["Unknown driver"],
    "libvirt/migration/reach.ts": ["authentica"],
    "libvirt/migration/tls_files.ts": ["no tls service"],
    "libvirt/running_qemu.ts": ["START_LINE"],
    "libvirt/statistics_block.ts": ["NODE"],
    "features/support_bundle/machine/logs.ts": ["QEMU_LOG_MARK"],
    "storage/drivers/file/file_driver.ts": ["preallocation for shrinking"],
    "vm/attach/image_locks.ts": ["LOCKED", "IMAGE"],
    "vm/changes/disk_growth.ts": ["is inconsistent"],
    "vm/changes/guest_steps.ts": ["LOCKED_TRAY"],
    "vm/guest/unmounted_pool.ts": ["No such file"],
    "vm/leases/guest_leases.ts": ["REFUSED", "OUTSIDE"],
  },
  "the kernel or the runtime wrote it": {
    "doctor/attempt.ts": ["DEAD_MOUNT"],
    "http/body.ts": ["is not valid JSON"],
    "posix/errno.ts": ["os error"],
    "posix/mounts.ts": ["mounted on"],
    "posix/reason.ts": ["os error", "client error", "pattern", "LASTING"],
    "setup/joint_change.ts": ["os error"],
  },
  "another program wrote it": {
    "storage/write_probes.ts": ["Read-only file system", "Input/output error"],
    "cli/changes/cloud_init_input.ts": ["FORMATS"],
    "client/prototype.ts": ["/body/", "NO_SUCH_PATH"],
    "features/backups/server/restic/restic.ts": ["wrong password", "Host key", "already locked", "MISSING"],
    "features/backups/server/targets.ts": ["contains errors"],
    "features/ha/server/fence/ipmi.ts": ["Unable to establish"],
    "features/imports/server/proxmox/cluster.ts": ["status: stopped"],
    "features/networks/server/agent/dnsmasq.ts": ["cannot read"],
    "features/networks/server/agent/stale_leases.ts": ["REFUSAL"],
    "features/networks/server/host_firewall.ts": ["DROPS_THE_REST", "hook input", "ct status"],
    "features/nas/server/refusals.ts": ["access denied", "not supported"],
    "features/nas/server/units.ts": ["incorrect mount option"],
    "iscsi/initiator.ts": ["(\\d+)"],
    "iscsi/probe.ts": ["LOGICAL_UNIT_NOT_SUPPORTED"],
    "serf/agent.ts": ["SPREADING"],
  },
  "it is a stored format, a command or a field's path, which is never reworded": {
    "client/audit.ts": ["forwarded to "],
    "features/adoption/server/mount_units.ts": ["MARK"],
    "features/nas/server/units.ts": ["MARK"],
    "features/replication/server/remotes/link.ts": ["FOR_THE_CALLER"],
    "page/screens/definition_form.tsx": ["custom virtx"],
    "serve/self_test.ts": ["doctype"],
    "setup/platform_advice.ts": ["--serf-rpc"],
    "vm/operations/migration_origin.ts": ["ORIGIN", "AUTOSTART"],
  },
  "the same process wrote the text from this very constant": {
    "api/privacy/message_filter.ts": ["UNDECLARED"],
    "client/server.ts": ["NOT_TRUSTED"],
  },
  "it only decides how the text is laid out": {
    "doctor/storage_problems.ts": ["; (.*)"],
    "vm/changes/obstacles.ts": ["must|is"],
  },
};

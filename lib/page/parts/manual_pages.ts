// SPDX-License-Identifier: GPL-2.0-or-later

/** The page of the manual for each section and tab. A tab that is not listed has that of its section. */
export const MANUAL_PAGES: Readonly<Record<string, string>> = {
  "": "cluster/web-ui#the-home-page",
  "vms": "vms/create",
  "vms/edit": "vms/hotplug-resize",
  "vms/hardware": "vms/hotplug-resize",
  "vms/network": "cluster/firewall",
  "vms/settings": "vms/hardware",
  "vms/options": "vms/hardware",
  "vms/cloud-init": "vms/images-cloud-init",
  "vms/disks": "vms/hotplug-resize",
  "vms/restore-points": "vms/restore",
  "vms/snapshots": "vms/snapshots",
  "vms/backups": "vms/backups",
  "vms/firewall": "cluster/firewall",
  "vms/screen": "vms/consoles",
  "vms/serial": "vms/consoles",
  "vms/log": "cluster/hosts#logs",
  "hosts": "cluster/hosts",
  "hosts/hardware": "vms/passthrough",
  "hosts/log": "cluster/hosts#logs",
  "operations": "troubleshooting",
  "storage": "storage/overview",
  "storage/images": "vms/images-cloud-init",
  "storage/imports": "vms/move-in",
  "storage/directories": "storage/adoption",
  "storage/trash": "storage/trash",
  "storage/offers": "security/teams#disks-backups-and-the-trash",
  "backups": "vms/backups",
  "backups/jobs": "vms/backup-jobs",
  "backups/snapshots": "vms/snapshots",
  "backups/snapshot-jobs": "vms/snapshots#scheduled-snapshots",
  "backups/targets": "vms/offsite",
  "backups/vaults": "vms/vault",
  "backups/report": "security/report",
  "networks": "cluster/managed-networks",
  "networks/firewall": "cluster/firewall",
  "networks/address-sets": "cluster/firewall",
  "networks/forwards": "cluster/port-forwards",
  "ha": "cluster/high-availability",
  "replication": "vms/replication",
  "servers": "cluster/two-servers#one-login-for-both",
  "access": "security/authentication",
  "access/sso": "security/authentication#single-sign-on-sso",
  "access/audit": "security/audit",
  "settings": "vms/create",
  "settings/test": "cluster/test",
  "settings/support": "support-bundle",
  "settings/secrets": "security/secrets",
  "settings/notifications": "cluster/notifications",
};

/** The URL of the manual's page for a screen. @param pathname such as /ui/vms/UUID/snapshots */
export function manualUrl(pathname: string): string {
  const [section = "", tab = ""] = pathname.split("/").slice(2).filter((part) =>
    !/^[0-9a-f-]{36}$/.test(part)
  );
  const key = [`${section}/${tab}`, section].find((key) => Object.hasOwn(MANUAL_PAGES, key));
  return `/manual/${key === undefined ? "cluster/web-ui" : MANUAL_PAGES[key]}`;
}

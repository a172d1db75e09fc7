// SPDX-License-Identifier: GPL-2.0-or-later
/** The questions are model-written in the language of user forums, before the ranking was tuned. */
import assert from "node:assert/strict";
import { ManualSearch } from "../../../lib/page/manual/search.ts";
import { renderManual } from "../../../scripts/build/manual.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { MANUAL } from "../../support/manual.ts";

/** Each with the pages that answer it. */
const QUESTIONS = {
  "UPS power failure shutdown": "cluster/maintenance cluster/high-availability procedures",
  "2fa lost": "security/accounts",
  "lost authenticator app, can't log in": "security/accounts",
  "pass USB stick to VM": "vms/passthrough",
  "which ports to open in firewall": "reference/files-ports install",
  "Let's Encrypt certificate for web interface": "security/certificates",
  "VM shows no IP address": "troubleshooting",
  "back up host configuration": "cluster/disaster-recovery",
  "how to make disk bigger": "vms/hotplug-resize",
  "add more RAM without reboot": "vms/hotplug-resize",
  "accidentally deleted VM, get it back": "storage/trash",
  "forgot admin password": "security/accounts",
  "Synology share as backup destination": "storage/nfs vms/backups",
  "email alerts through gmail not arriving": "cluster/notifications",
  "Windows 11 install says PC doesn't meet requirements TPM": "vms/windows",
  "windows installer doesn't see any hard drive": "vms/windows",
  "coming from ESXi, how to convert my machines": "vms/from-vmware vms/move-in",
  "move my guests over from PVE": "vms/from-proxmox vms/move-in",
  "nvidia graphics card passthrough for plex": "vms/passthrough",
  "VM won't boot after host restart, autostart": "vms/create cluster/maintenance",
  "vm super laggy high iowait": "vms/slow",
  "tag VLAN on guest NIC": "cluster/networking cluster/managed-networks",
  "expose port 443 of a VM to the internet": "cluster/port-forwards",
  "nightly backup keep last 7 days": "vms/backup-jobs",
  "send backups to Backblaze B2 or Wasabi": "vms/offsite",
  "protect backups against ransomware": "vms/vault vms/offsite",
  "recover one file from yesterday's backup": "vms/restore",
  "roll back to checkpoint": "vms/snapshots",
  "2 node cluster without quorum device": "cluster/two-servers choose-a-setup",
  "restart VMs automatically when a node dies": "cluster/high-availability",
  "remove dead node from cluster": "cluster/hosts",
  "patch and reboot hosts one by one with no downtime": "cluster/maintenance",
  "storage full, guests frozen": "storage/io-errors",
  "copy paste in noVNC not working": "vms/consoles",
  "grafana dashboard": "cluster/monitoring",
  "login with Active Directory or Entra": "security/authentication",
  "let a colleague manage only his own VMs": "security/teams",
  "golden image for making identical VMs": "vms/images-cloud-init",
  "update to the latest version": "upgrade",
  "who deleted this VM, is there a log": "security/audit cluster/history",
};

Deno.test("the manual's search answers 36 of 40 forum questions in its first three results", async () => {
  const files = await renderManual(`${ROOT}/${MANUAL}`);
  const search = await ManualSearch.of(JSON.parse(files.get("search.json") ?? ""));
  const misses = Object.entries(QUESTIONS).flatMap(([question, pages]) => {
    for (const page of pages.split(" ")) assert.ok(files.has(page), page);
    const found = search.find(question, 3).map(({ url }) => url.replace(/^\/manual\/|#.*/g, ""));
    return found.some((page) => pages.split(" ").includes(page)) ? [] : `${question}: ${found.join(" ")}`;
  });
  assert.equal(Object.keys(QUESTIONS).length, 40);
  assert.ok(misses.length <= 4, `${misses.length} misses:\n${misses.join("\n")}`);
});

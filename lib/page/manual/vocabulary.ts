// SPDX-License-Identifier: GPL-2.0-or-later
/** The words of the manual's search: which ones count, and what else people call the same thing. */
import { stemmer } from "stemmer";

export const WORD = /[\p{L}\p{N}]+/gu;

/** People type whole questions, and a section does not have to contain these words to answer one. */
const STOP_WORDS = new Set(
  `a about after an and any anymore are as at be been but by can cannot could d did didn do does doesn don for
  from get getting got has have he help her his how i if in into is isn it its just keeps let ll m make making
  me my need no not of on onto or our over please re s says shall she should so some still super t than that
  the their them then there these they this through to too try trying ve very via want was way we were what
  when where which while who why will with without won would you your`.split(/\s+/),
);

/** Before the colon: what people type. After it: the manual's words for that, or for the nearest subject. */
const SYNONYMS = `
  guest, machine, virtual machine, domain, instance: vm
  node, server, hypervisor, box: host
  back up, vzdump, pbs, veeam: backup
  recover, get back, bring back: restore, undelete
  accidentally, by mistake, by accident: trash, undelete
  roll back, rollback, undo, go back: revert
  checkpoint, restore point: snapshot
  nightly, daily, weekly, every night, cron, automatic: schedule, job
  prune, rotate, keep last, old backup: retention
  backblaze, b2, wasabi, minio, hetzner, storage box, aws, bucket, cloud storage: s3, off-site
  immutable, air gap, airgap, worm: vault, object lock
  nas, synology, qnap, truenas, unraid, network share, smb, cifs, samba: nfs, file pool
  datastore, volume: pool
  hard drive, hard disk, drive, hdd, ssd, vhd, vmdk: disk
  bigger, larger, enlarge, expand, extend, increase: grow, resize
  smaller, shrink, reclaim, compact: sparsify, trim, discard
  out of space, no space, disk full: full
  ram: memory
  core, processor, vcpu: cpu
  without reboot, on the fly, hot add: hotplug
  graphics card, video card, nvidia, radeon, vgpu, transcoding: gpu
  stick, dongle, thumb drive, flash drive, zigbee: usb
  pass, pass through, passthru, vfio, iommu, hba: passthrough
  shared folder, share folder, 9p: virtiofs, shared directories
  esxi, esx, vcenter, vsphere, broadcom: vmware
  pve: proxmox
  convert, p2v, v2v, hyper-v, virtualbox: import
  vmotion: live migration
  drs: load balancing, rebalance
  golden image, master image, base image: template
  duplicate, identical: clone
  installer, installation, setup: install
  autostart, auto start, onboot, on boot, startup: start at boot
  laggy, lag, sluggish, performance, latency, iowait, stutter: slow
  stuck, hang, hung, unresponsive, freeze: frozen, paused
  die, dies, died, dead, crash, goes down: fail, failover
  ha: high availability
  qdevice, witness, tiebreaker, corosync: quorum
  2 node, two node, 2 server, 2 host: two servers
  stonith, idrac, ilo, bmc: fence
  ups, nut, apc, power failure, power outage, blackout: power cut
  patch, one by one, no downtime: rolling
  evacuate, maintenance mode: drain
  update, latest version, new version: upgrade
  nic, network card, ethernet, adapter: interface, nic
  lacp, link aggregation, teaming, trunk: bond, vlan
  expose, dnat, publish: port forward
  sdn, vxlan, private network, dhcp: managed network
  email, e-mail, gmail, outlook, smtp, office 365: mail
  alert, alarm, warn me: notification
  slack, discord, telegram, ntfy, gotify: webhook
  zabbix, nagios, icinga, checkmk: monitoring
  gui, web interface, webui, dashboard, browser: web ui
  novnc, spice, screen, display: console, vnc
  copy paste, paste: clipboard
  qga, vmware tools, guest tools: guest agent
  2fa, mfa, totp, otp, two factor: authenticator, second factor
  forgot, forgotten, locked out: lost, reset
  login, sign in, logon: log in
  active directory, entra, azure ad, okta, keycloak, authentik, google login: sso, oidc, ldap
  colleague, customer, tenant, student, own vms, self-service: team
  permission, acl, rbac, rights: role
  api key: token
  ssl, https, self-signed, let's encrypt, letsencrypt, acme: certificate, certbot
  who deleted, who changed, who did: audit
  container, docker: lxc
  inside a vm, vm in vm, wsl, nested: nesting
  different server, different host, different node, separate, apart: anti-affinity, affinity
  raspberry, arm, ampere: arm64
  test restore, restore test: drill
  block traffic, security group, iptables: firewall
  log file, syslog, journal: logs
  remove virtxd: uninstall
  config: configuration, settings`;

/** A word or phrase of a query, and the other terms that count for it. */
export interface Concept {
  /** The words as they were typed. */
  readonly typed: string;
  readonly synonyms: readonly string[];
}

const PHRASE_WORDS_MAX = 3;

/** By the stems of a phrase. */
const SYNONYMS_OF = new Map(
  SYNONYMS.trim().split("\n").flatMap((line) => {
    const [phrases = [], synonyms = []] = line.split(":").map((side) => side.split(","));
    return phrases.map((phrase) => [keyOf(phrase.match(WORD) ?? []), synonyms] as const);
  }),
);

/** The form in which a word is indexed. Undefined for a stop word. */
export function toTerm(word: string): string | undefined {
  return STOP_WORDS.has(word.toLowerCase()) ? undefined : stemOf(word);
}

/** Splits a query into what it asks about. The longest known phrase wins. */
export function conceptsOf(query: string): readonly Concept[] {
  const words = query.match(WORD) ?? [];
  const concepts: Concept[] = [];
  for (let at = 0; at < words.length;) {
    let phrase = words.slice(at, at + PHRASE_WORDS_MAX);
    while (phrase.length > 1 && !SYNONYMS_OF.has(keyOf(phrase))) phrase = phrase.slice(0, -1);
    const synonyms = SYNONYMS_OF.get(keyOf(phrase)) ?? [];
    if (synonyms.length > 0 || phrase.some(toTerm)) concepts.push({ typed: phrase.join(" "), synonyms });
    at += phrase.length;
  }
  return concepts;
}

function keyOf(words: readonly string[]): string {
  return words.map(stemOf).join(" ");
}

function stemOf(word: string): string {
  const lowerCase = word.toLowerCase();
  // The stemmer would make "ups" of a battery the "up" of half the manual.
  return lowerCase === "ups" ? lowerCase : stemmer(lowerCase);
}

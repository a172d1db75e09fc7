// SPDX-License-Identifier: GPL-2.0-or-later
import { poolList } from "../../client/storage.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import { ACTIONS } from "../actions/actions.tsx";
import { showMaintenance } from "../actions/maintenance.tsx";
import { setProtection } from "../actions/protection.ts";
import { cancelReboot } from "../actions/rolling_reboot.tsx";
import { ask } from "../live/api.ts";
import { go } from "../live/location.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { ADD_HOST, hostOffers, hostRemoval, uncordonOffer } from "../objects/hosts.tsx";
import { UPLOAD_IMAGE } from "../objects/images.tsx";
import { ISCSI } from "../objects/luns.tsx";
import { OFFER_FILES } from "../objects/offers.tsx";
import { ADD_POOL, allowLuns } from "../objects/pools.tsx";
import { SET_SSO } from "../objects/sso.tsx";
import { ADD_TOKEN } from "../objects/tokens.tsx";
import type { RemedyControl, RemedyControls } from "../parts/remedy_control.ts";
import { goToOffer } from "../parts/wanted_offer.ts";
import { enrollCas } from "../screens/secure_boot_note.tsx";
import { PRUNE_UPLOADS, REKEY, rotateCa, SHARE_CA, showCa, showCpus } from "./cluster_forms.tsx";
import { form, listButton, onHost, onVm, rowButton, screen, vmAction, vmTab } from "./kinds.ts";
import { breakLease, register } from "./takeover_forms.ts";
import { forgetSnapshots, keepOff, kill, migrateWithDisks, revokeKeys, start } from "./vm_forms.ts";
import { isolate, reconnect } from "../actions/isolation_forms.ts";
import { emptyPoolTrash } from "../objects/pool_trash.ts";
import type { Suggestion } from "../../model/remedies/suggestions.ts";

const { edit } = ACTIONS;
/** The flags of `vm update` whose part of a VM has a form of its own. */
const PARTS = [["--memory", "memory"], ["--cpu-quota", "cpu"]] as const;
const POOLS = "storage/pools";

/** The controls of the core's actions. */
export const CORE_CONTROLS: RemedyControls = {
  "ca set --auto": {
    ...form(SHARE_CA),
    whyNot: () =>
      cluster.hostsByName.some(({ capabilities }) => capabilities?.includes("shared_ca") === false) &&
      "a host is not secured",
  },
  "ca status": { label: "CA status", open: showCa, whyNot: seesLess },
  "cluster cpu": { label: "Common CPU", open: showCpus, whyNot: seesLess },
  "cluster reboot --cancel": {
    label: "Dismiss the reboot",
    open: async () => await cancelReboot((await ask("GET /cluster/reboot")).state).run(),
  },
  "cluster reboot --status": screen("Hosts", "hosts"),
  "cluster recertify": { label: "Rotate the CA", open: ({ words }) => rotateCa(words.includes("--now")) },
  "cluster rekey": {
    ...form(REKEY),
    whyNot: () => cluster.hostsByName.some(({ cstate }) => cstate !== HostState.active) && "a host is down",
  },
  "cluster verify": screen("Problems", ""),
  "host drain": onHost("Drain", (host) => showMaintenance(host, false), isSilent),
  "host invite": form(ADD_HOST),
  "host mapping set": onHost(
    "Add mapping",
    ({ uuid }) => goToOffer(`/ui/hosts/${uuid}`, { label: "Add mapping", row: undefined }),
    isSilent,
  ),
  "host remove": onHost(
    "Remove host",
    (host, { words }) => hostRemoval(host, words.includes("--force")).run(),
    ({ cstate }) => cstate === HostState.active && "it is still active",
  ),
  "host resume": onHost("Exit maintenance", (host) => showMaintenance(host, true), isSilent),
  "host set": onHost("Host settings", hostButton("Edit settings")),
  "host uncordon": onHost("Uncordon", (host) => uncordonOffer(host).run()),
  "image add": form(UPLOAD_IMAGE),
  "image delete": rowButton("Delete image", "storage/images", "Delete"),
  "image list": screen("Images", "storage/images"),
  "image prune": form(PRUNE_UPLOADS),
  "lease break": { label: "Break the lease", open: ({ operand = "" }) => breakLease(operand) },
  "oidc set": form(SET_SSO),
  "operation cancel": screen("Cancel under Operations", "operations"),
  "operation list": screen("Operations", "operations"),
  "problem list": screen("Problems", ""),
  "secret set": screen("Secrets", "settings/secrets"),
  "snapshot forget": onVm("Forget snapshots", edit, forgetSnapshots),
  "snapshot list": vmTab("Snapshots", "snapshots"),
  "storage add": form(ADD_POOL),
  "storage allow": { label: "Allow LUNs", open: ({ operand = "" }) => allowLuns(operand) },
  "storage assign": poolButton("Assign LUN", "Assign"),
  "storage check": poolButton("Check pool", "Check"),
  "storage delete": poolPage("Delete on the pool's page"),
  "storage fence": poolButton("Unfence LUN", "Unfence"),
  "storage files": poolPage("Pool contents"),
  "storage forget": poolButton("Remove pool", "Remove"),
  "storage get": poolPage("Pool details"),
  "storage iscsi login": form(ISCSI),
  "storage list": screen("Pools", POOLS),
  "storage offer": form(OFFER_FILES),
  "storage wipe": poolButton("Wipe LUN", "Wipe"),
  "token create": form(ADD_TOKEN),
  "token update": rowButton("Edit token", "access/tokens", "Edit"),
  "trash empty": rowButton("Delete from the trash", "storage/trash", "Delete"),
  "trash empty --all": listButton("Empty trash", "storage/trash"),
  "trash empty --pool": {
    label: "Empty the pool's trash",
    async open(suggestion) {
      const pool = valueOf(suggestion, "--pool");
      if (pool === undefined) go("/ui/storage/trash");
      else await emptyPoolTrash(pool, hostIn(suggestion));
    },
  },
  "trash list": screen("Trash", "storage/trash"),
  "trash restore": rowButton("Restore from the trash", "storage/trash", "Restore"),
  "vm backup": vmAction(ACTIONS.backup),
  "vm console": vmAction(ACTIONS.serial),
  "vm delete": vmAction(ACTIONS.delete),
  "vm diagnose": vmTab("VM overview", ""),
  "vm get": vmTab("VM overview", ""),
  "vm guest ssh-key --remove": onVm("Revoke SSH keys", ACTIONS.agent, revokeKeys),
  "vm import-ova": {
    label: "Import",
    open: async () => (await import("../screens/vm_import.tsx")).importVm(),
  },
  "vm isolate": onVm("Isolate", edit, isolate),
  "vm kill": onVm("Kill", ACTIONS.kill, kill),
  "vm migrate --copy-disks": onVm(
    "Migrate with disks",
    { ...ACTIONS.migrate, states: [Runstate.running, Runstate.poweroff] },
    migrateWithDisks,
  ),
  "vm modernize": vmAction(ACTIONS.modernize),
  "vm move-disk": vmTab("Move disk", "hardware", edit),
  "vm reconnect": onVm("Reconnect", edit, reconnect),
  // The registry also has VMs that no host lists.
  "vm register": { label: "Register VM", needs: "vm", open: register },
  "vm sparsify": vmTab("Reclaim space", "hardware", edit),
  "vm rescan": onVm(
    "Rescan",
    ACTIONS.agent,
    ({ uuid }) => goToOffer(`/ui/vms/${uuid}/hardware`, { label: "Rescan", row: undefined }),
  ),
  "vm restart": vmAction(ACTIONS.restart),
  "vm secure-boot enroll": onVm("Enroll the CAs", ACTIONS.start, async (vm) => {
    enrollCas(vm, (await ask("GET /vms/{uuid}/secure-boot", { uuid: vm.uuid })).missing);
  }),
  "vm start": onVm("Start", ACTIONS.start, start),
  "vm start --ignore-memory": vmAction(ACTIONS.startAnyway),
  "vm stop": onVm("Keep off", ACTIONS.start, keepOff),
  "vm update": onVm("Edit VM", edit, ({ uuid }, { words }) => {
    const [, part] = PARTS.find(([flag]) => words.includes(flag)) ?? [];
    go(`/ui/vms/${uuid}/${part ? `hardware?edit=${part}` : "edit"}`);
  }),
  "vm update --autostart": vmTab("Start at boot", "settings?edit=startup", edit),
  "vm update --cdrom": vmTab("CD drives", "hardware?edit=cd", edit),
  "vm update --custom": vmTab("VM settings", "settings", edit),
  "vm update --deletion-protection": onVm("Turn off protection", edit, (vm) => setProtection(vm, false)),
  "vm update --disk": vmTab("Disk options", "hardware", edit),
  "vm update --force-eject": vmTab("Eject by force", "hardware?edit=cd", edit),
  "vm update --machine": vmTab("Machine type", "hardware?edit=machine", edit),
  "vm update --remove-tag": vmAction(ACTIONS.tags),
  "vm update --user-data": vmTab("Cloud-init", "cloud-init", edit),
};

function seesLess(): string | undefined {
  return cluster.link.user?.scope && "ask an administrator";
}

function isSilent({ uuid }: HostRow): string | false {
  return !cluster.answers(uuid) && "the host does not answer";
}

function valueOf({ words }: Suggestion, flag: string): string | undefined {
  return words.includes(flag) ? words[words.indexOf(flag) + 1] : undefined;
}

/** The UUID of the host whose local pool is meant. */
function hostIn(suggestion: Suggestion): string | undefined {
  const host = valueOf(suggestion, "--host");
  return host && (cluster.hostsByName.find(({ name }) => name === host)?.uuid ?? host);
}

function hostButton(button: string): (host: HostRow) => void | Promise<void> {
  return (host) => hostOffers(host).find(({ label }) => label === button)?.run();
}

/** The UUID of a pool or LUN. Empty unless exactly one has this name. */
async function poolNamed(wanted: string): Promise<string> {
  const [only, other] = poolList(await ask("GET /storage")).items
    .filter(({ name, source }) => wanted !== "" && (name === wanted || source === wanted));
  return only && !other ? only.uuid : "";
}

function poolButton(label: string, button: string): RemedyControl {
  return {
    label,
    open: async ({ operand = "" }) =>
      goToOffer(`/ui/${POOLS}`, { label: button, row: await poolNamed(operand) }),
  };
}

/** The operand is the pool, or one of its volumes. */
function poolPage(label: string): RemedyControl {
  return {
    label,
    async open(suggestion) {
      const { operand = "" } = suggestion;
      const host = hostIn(suggestion);
      const pool = await poolNamed(operand) || await poolNamed(operand.replace(/\/[^/]*$/, ""));
      go(`/ui/${POOLS}/${pool}${host ? `?host=${host}` : ""}`);
    },
  };
}

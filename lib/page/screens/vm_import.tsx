// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { datastoresParameter, importedDefinition } from "../../cli/definition/imported.ts";
import { withProperties } from "../../cli/definition/ovf_properties.ts";
import { amount, counted } from "../../cli/output/human.ts";
import { importFormat, type OvaProposal } from "../../model/storage/ova.ts";
import { allDisks, isWritten, vcpus } from "../../model/vm.ts";
import { inBackground } from "../../std/background.ts";
import { creating } from "../actions/definitions.ts";
import { ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { go } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { escaped, flags } from "../parts/flags.ts";
import { FormDialog, type Plan, showForm } from "../parts/form_dialog.tsx";
import { anyHost, hostChoices, hostField } from "../parts/host_choices.ts";
import { uploadFile, uploadImage } from "../parts/iso_upload.ts";
import { showDialog } from "../parts/overlays.tsx";
import { networkOptions, useNetworks } from "../parts/network_choices.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { useAnswer } from "../live/answers.ts";
import { Field } from "../parts/forms.tsx";
import { type Message, messagesAt } from "../../model/message.ts";

const DISK_FILE = /\.(qcow2?|raw|img|vmdk|vdi|vhdx?)(\.\w+)?$/i;
/** The deployment sizes of an appliance, the default first, if this warning is the one about them. */
function sizesIn({ subjects, codes }: Message): readonly string[] | undefined {
  return codes.includes("deployment_sizes") ? subjects.map(({ name }) => name) : undefined;
}

/** Its result opens the second step. */
type FirstStep = Plan<() => void>;

/** Asks for an appliance or a disk. What the host finds in it fills the next form. */
export function importVm(): void {
  showForm({
    title: "Import a VM",
    action: "Continue",
    initial: {
      file: undefined as File | undefined,
      path: "",
      name: "",
      datastores: "",
      vm: "",
      trust: false as boolean,
    },
    fields: ({ file, path }) => [
      {
        key: "file",
        label: "File",
        type: "file",
        hint: "An OVA, a Proxmox backup (VMA), or a disk: qcow2, raw, VMDK, VDI or VHDX.",
        isRequired: path.trim() === "",
      },
      !file && cluster.may("admin") &&
      {
        key: "path",
        label: "Or a path on the shared storage",
        hint: "Also a folder with an .ovf or .vmx file, or Proxmox's VMID.conf.",
      },
      !file && path.trim() !== "" && !isDisk(path.trim()) && {
        key: "datastores",
        label: "Datastores of its other disks",
        rows: 2,
        hint: "One on each line: NAME=/vms/ds/DIRECTORY",
      },
      isDisk(file ?? path.trim())
        ? { key: "name", label: "Name of the image", isRequired: true }
        : cluster.may("admin") && {
          key: "trust",
          label: "Trust this export of virtxd",
          hint: "Keeps its networks, tags and TPM state. Anyone can forge an export.",
        },
      !isDisk(file ?? path.trim()) &&
      { key: "vm", label: "VM in the appliance", hint: "Only for an OVA or OVF with several VMs." },
    ],
    plan: ({ file, path, name, trust, datastores, vm }) =>
      isDisk(file ?? path)
        ? addDisk(file ?? path, name)
        : readAppliance(file ?? path, trust, file ? "" : datastores, vm),
    after: ({ result: goOn }) => goOn(),
  });
}

function nameOf(source: File | string): string {
  return source instanceof File ? `./${source.name}` : source;
}

/** A path may also be a folder. */
function isDisk(source: File | string): boolean {
  return !importFormat(nameOf(source)) && (source instanceof File || DISK_FILE.test(source));
}

function addDisk(source: File | string, name: string): FirstStep {
  return {
    call: {
      async send(report) {
        const sent = source instanceof File
          ? await uploadImage(source, { name }, report)
          : await call("POST /images", { body: { name, from: source } }).send(report);
        return { ...sent, result: () => go(`/ui/vms/new?source=${name}`) };
      },
    },
    words: ["image", "add", name, nameOf(source)],
    effects: [`The disk is checked and added as the image ${name}. Then you choose the hardware of its VM.`],
    done: `Image ${name} was added.`,
  };
}

function readAppliance(source: File | string, trust: boolean, lines: string, vm: string): FirstStep {
  if (source instanceof File && /\.(ovf|vmx|conf)$/i.test(source.name)) {
    throw new Error(
      "This file lacks the disks. Choose an OVA, or a path on the shared storage.",
    );
  }
  const datastore = lines.split("\n").map((line) => line.trim()).filter(Boolean);
  const choice = {
    vm: vm || undefined,
    trust: trust || undefined,
    datastores: datastoresParameter(datastore),
  };
  const words = ["vm", "import-ova", nameOf(source), ...flags({ trust, datastore, vm })];
  return {
    call: {
      async send(report) {
        const upload = source instanceof File ? await uploadFile(source, report) : undefined;
        const path = upload?.path ?? nameOf(source);
        report("Reading…");
        const read = async (size?: string): Promise<OvaProposal> => ({
          path,
          ...await ask("GET /ova", { query: { path, size, ...choice } }),
        });
        const usual = await read();
        const after = (): void => upload && inBackground(upload.remove());
        return {
          result: () =>
            showDialog(() => <ImportForm words={words} usual={usual} read={read} after={after} />),
        };
      },
    },
    words: [...words, "--dry-run"],
    effects: [
      `It is ${source instanceof File ? "uploaded and " : ""}read. You review the VM before it is created.`,
    ],
    done: "",
  };
}

function ImportForm(
  { words, usual, read, after }: {
    readonly words: readonly string[];
    readonly usual: OvaProposal;
    /** Reads the proposal for another deployment size. */
    readonly read: (size: string) => Promise<OvaProposal>;
    readonly after: () => void;
  },
): JSX.Element {
  const sizesWarning = messagesAt(usual, "warnings").find(sizesIn);
  const sizes = sizesWarning && sizesIn(sizesWarning);
  const [chosenSize, chooseSize] = useState<string>();
  const sized = useAnswer(
    chosenSize,
    async () => ({ size: chosenSize, proposal: await read(chosenSize ?? "") }),
  );
  const { size, proposal = usual } = sized.value ?? {};
  const { vmdef: found, path: ova, uuid, restore_domain } = proposal;
  const networks = networkOptions(useNetworks(anyHost()) ?? []);
  const former = [...new Set(proposal.nics?.map(({ network }) => network))];
  // A trusted export keeps its networks until one is chosen.
  const unchosen = (values: typeof initial): string =>
    found.nets.length > 0 && former.every((name) => !values[`net ${name}`]) ? "As exported" : "Not connected";
  const properties = proposal.environment?.properties.filter(({ configurable }) => configurable) ?? [];
  const { obstacles = [] } = proposal;
  const allowances = [...new Set(obstacles.flatMap(({ kind }) => kind === "locked" ? [] : kind))];
  const initial: Record<string, string | boolean> = {
    name: found.name,
    host: "",
    start: false,
    live: false,
    keepNicNames: false,
    ignoreLocks: false,
    allow: false,
    // A disk quota allows no imported CDs.
    cdrom: proposal.cds?.length && cluster.link.user?.scope?.limits?.disk !== undefined ? "none" : "",
  };
  return (
    <FormDialog
      title={`Import ${found.name}`}
      action="Import"
      initial={initial}
      after={after}
      isLoading={sized.isOutdated}
      fields={(values) => [
        { key: "name", label: "Name", isRequired: true, isHalf: true },
        hostField(hostChoices("Automatic"), { isHalf: true }),
        ...former.map((name) => ({
          key: `net ${name}`,
          label: `Network for “${name}”`,
          options: [["", unchosen(values)] as const, ...networks],
        })),
        ...properties.map(({ key, label, value, password }) => ({
          key: `property ${key}`,
          label: label || key,
          ...password ? { type: "password" as const } : { placeholder: value },
        })),
        former.length > 0 && !found.os && cluster.may("admin") && {
          key: "keepNicNames",
          label: "Keep the names of its NICs",
          hint: "Adds a udev rule to a Linux guest. The host needs guestfish.",
        },
        (proposal.locks !== undefined || obstacles.some(({ kind }) => kind === "locked")) &&
        { key: "ignoreLocks", label: "The original is off: ignore its locks" },
        allowances.length > 0 &&
        {
          key: "allow",
          label: "Import it anyway",
          hint: `Overrides these obstacles: ${allowances.join(", ")}.`,
        },
        proposal.live === true && { key: "live", label: "Start at once, and copy in the background" },
        !values.live && { key: "start", label: "Start it afterwards" },
        !!proposal.cds?.length &&
        { key: "cdrom", label: "CD-ROM", options: [["", "As exported"], ["none", "None"]] },
        { key: "memory", label: "Memory", placeholder: amount(found.memory.total), isAdvanced: true },
        ...allDisks(found).map((disk, at) =>
          isWritten(disk) && {
            key: `size ${at}`,
            label: `Size of ${fileName(disk.path)}`,
            placeholder: amount(disk.size),
            isAdvanced: true,
          }
        ),
      ]}
      plan={(values) => {
        if (sized.error) throw new Error(sized.error);
        const name = `${values.name}`, host = `${values.host}`, start = values.start === true;
        const live = values.live === true || undefined;
        const keep_nic_names = values.keepNicNames === true || undefined;
        const ignore_locks = values.ignoreLocks === true || undefined;
        const allow = values.allow === true ? allowances : undefined;
        const net = former.flatMap((from) =>
          values[`net ${from}`] ? `from=${escaped(from)},${values[`net ${from}`]}` : []
        );
        const typed = (isShown: boolean): readonly string[] =>
          properties.filter(({ key }) => values[`property ${key}`])
            .map(({ key, password }) =>
              `${key}=${isShown && password ? "PASSWORD" : values[`property ${key}`]}`
            );
        const keepsIds = name === found.name;
        const sizeIn = (key: string): string | undefined =>
          `${values[key] ?? ""}`.replaceAll(" ", "") || undefined;
        // The paths depend on the name.
        const disk = allDisks(importedDefinition(proposal, { name, net }, keepsIds).vmdef).flatMap(
          ({ path }, at) => {
            const wanted = sizeIn(`size ${at}`);
            return wanted ? `path=${escaped(path)},size=${escaped(wanted)}` : [];
          },
        );
        const hardware = { memory: sizeIn("memory"), disk, cdrom: values.cdrom ? ["none"] : [] };
        const imported = importedDefinition(proposal, { name, net, ...hardware }, keepsIds);
        const { vmdef, environment, warnings } = withProperties(imported.vmdef, proposal, typed(false));
        const disks = counted(allDisks(vmdef).filter(isWritten).length, "disk");
        return {
          call: creating((warn) => {
            // The hints at flags are for the client.
            for (const text of [...imported.warnings, ...warnings]) {
              if (text === sizesWarning?.text) continue;
              warn(text.replace(/; (an admin's )?--(?!network-boot).*/, "").replace("--property", "a value"));
            }
            return {
              vmdef,
              host,
              ova,
              environment,
              restore_domain,
              datastores: proposal.datastores,
              live,
              keep_nic_names,
              ignore_locks,
              allow,
              ...keepsIds && { uuid },
            };
          }, live ?? start),
          words: [
            ...words,
            ...flags({ size, ...hardware }),
            ...flags({ name, net, property: typed(true), host: host && cluster.hostName(host), start }),
            ...flags({ live, "keep-nic-names": keep_nic_names, "ignore-locks": ignore_locks, allow }),
          ],
          effects: [
            `${name} is created with ${counted(vcpus(vmdef.cpudef), "vCPU")}, ${
              amount(vmdef.memory.total)
            } of memory and ${disks}.`,
            live === true && "The original must stay off, and its files in place, until the copy has ended.",
            keepsIds && "It keeps its MAC addresses, so do not run the original on the same network.",
          ],
          done: `${name} was imported.`,
        };
      }}
    >
      {sizes && (
        <Field
          label="Deployment size"
          options={sizes.map((id) => [id, id] as const)}
          value={chosenSize ?? sizes[0] ?? ""}
          set={chooseSize}
        />
      )}
    </FormDialog>
  );
}

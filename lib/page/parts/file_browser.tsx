// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { amount } from "../../cli/output/human.ts";
import { GUEST_FILE_ROUTES } from "../../client/guest_files.ts";
import { requestFor } from "../../client/routes.ts";
import type { GuestFile } from "../../model/api.gen.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { FoldedCommand, vmWords } from "./command_line.tsx";
import { dateText } from "./dates.ts";
import { Dialog } from "./dialog.tsx";
import { flags } from "./flags.ts";
import { Field, Form } from "./forms.tsx";
import { List } from "./list.tsx";
import { closeDialog, showDialog } from "./overlays.tsx";

const MIB = 2 ** 20;

/** A backup or a snapshot. The VM of a backup may be deleted. */
interface FileSource {
  readonly uuid: string;
  readonly vmName: string;
  readonly kind: "backup" | "snapshot";
  readonly name: string;
  /** When a backup was made. Its name is only that time, in UTC. */
  readonly taken?: number;
}

/** A directory of the guest. Its path ends with a slash, so that no file is taken for one. */
interface Place {
  readonly path: string;
  /** Empty for the guest's own mounts. */
  readonly filesystem: string;
}

/** Why an operator may not read the files of a VM, as the end of a sentence. */
export function whyNoFiles(): string | undefined {
  const may = cluster.may("admin") || cluster.link.user?.scope?.file_restore;
  return may ? undefined : "it needs the admin role, or a scope that allows it";
}

/** Lets the user walk through the guest's directories, and download from them. */
export function browseFiles(source: FileSource): void {
  showDialog(() => <FileBrowser {...source} />);
}

function FileBrowser({ uuid, vmName, kind, name, taken }: FileSource): JSX.Element {
  const routes = GUEST_FILE_ROUTES[kind];
  const [place, setPlace] = useState<Place>({ path: "/", filesystem: "" });
  const [typed, setTyped] = useState(place);
  const [downloaded, setDownloaded] = useState<GuestFile>();
  const filesystem = place.filesystem || undefined;
  const inputFor = (path: string) => ({ uuid, query: { name, path, filesystem } });
  const { value, error, isOutdated } = useJson(routes.list, inputFor(place.path));
  const open = (path: string, filesystem = place.filesystem): void => {
    const next = { path: `/${path}/`.replace(/\/+/g, "/"), filesystem };
    setPlace(next);
    setTyped(next);
    setDownloaded(undefined);
  };
  const vm = cluster.vms.get(uuid);
  const words = [
    kind,
    "files",
    ...vm ? vmWords([vm]) : [uuid],
    ...kind === "snapshot" ? [name] : [],
    place.path + (downloaded?.name ?? ""),
    ...flags({ backup: kind === "backup" && name, filesystem, to: downloaded && savedName(downloaded) }),
  ];
  const rows = value?.items.toSorted((a, b) =>
    Number(b.type === "directory") - Number(a.type === "directory")
  );
  const nameCell = ({ name, type }: GuestFile) =>
    type === "directory" || type === "link"
      ? (
        <button type="button" class="link" onClick={() => open(place.path + name)}>
          {name}
          {type === "directory" && "/"}
        </button>
      )
      : name;
  const downloadCell = (file: GuestFile) =>
    file.type !== "other" && (
      <a
        href={requestFor(routes.fetch, inputFor(place.path + file.name)).path}
        download={savedName(file)}
        aria-label={file.type === "directory" ? `Download as tar: ${file.name}` : `Download ${file.name}`}
        onClick={() => setDownloaded(file)}
      >
        {file.type === "directory" ? "Download as tar" : "Download"}
      </a>
    );
  return (
    <Dialog
      title={`Files of ${vmName} in ${taken ? `the backup of ${dateText(taken)}` : `${kind} ${name}`}`}
      kind="report wide"
    >
      <div class="stack">
        <Form submit={() => open(typed.path, typed.filesystem.trim())}>
          <Field label="Directory" value={typed.path} set={(path) => setTyped({ ...typed, path })} />
          {(value?.filesystems.length !== 1 || filesystem) && (value || error || filesystem) && (
            <Field
              label="File system"
              placeholder="As the guest mounts them"
              suggestions={value?.filesystems.map(({ device }) => device)}
              value={typed.filesystem}
              set={(filesystem) => setTyped({ ...typed, filesystem })}
            />
          )}
          <div class="row">
            <button type="submit">Open</button>
            <button
              type="button"
              disabled={place.path === "/"}
              onClick={() => open(place.path.replace(/[^/]*\/$/, ""))}
            >
              Parent directory
            </button>
          </div>
        </Form>
        <List
          key={place.path}
          title={place.path}
          rows={isOutdated ? undefined : rows}
          error={isOutdated ? undefined : error}
          name={({ name }) => name}
          empty="This directory is empty."
          columns={[
            ["Name", nameCell],
            ["Size", ({ type, bytes }) => type === "file" ? sizeText(bytes) : type === "link" && "Link"],
            ["Modified", ({ modified }) => dateText(modified)],
            ["Restore", downloadCell],
          ]}
        />
        <p class="muted">
          Each directory and download takes a while: the host opens the {kind} in a small VM.
        </p>
        <FoldedCommand words={words} />
        <footer>
          <button type="button" onClick={closeDialog}>Close</button>
        </footer>
      </div>
    </Dialog>
  );
}

function savedName({ name, type }: GuestFile): string {
  return type === "directory" ? `${name}.tar` : name;
}

function sizeText(bytes: number): string {
  if (bytes < 1_024) return `${bytes} B`;
  return bytes < MIB ? `${Math.round(bytes / 1_024)} KiB` : amount(Math.round(bytes / MIB));
}

// SPDX-License-Identifier: GPL-2.0-or-later
import { GuestConsole } from "../lab/guest_console.ts";
import { print } from "../progress.ts";
import { type Cast, showCommand, uuidOf } from "./chapters.ts";
import { type DemoHost, heading, PATIENCE_MS } from "./demo_lab.ts";

/** The guest has no file system on its data disk, so the note is the disk's first line. */
const DISK = "/dev/sda";

/** Breaks the data of the guest on virt2, and gets it back from a snapshot and from a backup. */
export async function undo({ one, two, three }: Cast, uuid: string): Promise<void> {
  heading("Take a snapshot and a backup");
  await note(two, uuid, "precious", { writes: true });
  await showCommand(three, "virtx snapshot create web1 good");
  await showCommand(three, "virtx vm backup web1");

  heading("Overwrite the data, and roll back to the snapshot");
  await note(two, uuid, "ruined", { writes: true });
  await showCommand(three, "virtx snapshot revert web1 good --yes");
  await note(two, uuid, "precious");
  await showCommand(three, "virtx snapshot delete web1 good --yes");

  heading("Restore the backup as a new VM");
  await showCommand(three, "virtx backup restore web1 --name web2 --host virt1 --start");
  await note(one, await uuidOf(one, "web2"), "precious");
  for (const line of ["vm kill web2", "vm delete web2 --storage"]) {
    await one.host.exec(["virtx", ...line.split(" "), "--yes"]);
  }
}

/** Shows the guest's note, which must be this word. */
async function note({ host }: DemoHost, uuid: string, word: string, { writes = false } = {}): Promise<void> {
  await using terminal = await GuestConsole.open(host, uuid);
  await terminal.up(PATIENCE_MS);
  const write = writes ? `echo ${word} | dd of=${DISK} conv=fsync 2> /dev/null; ` : "";
  await terminal.send(`run ${write}head -n 1 ${DISK}`);
  const said = await terminal.expect(/guest ran: .*\./, PATIENCE_MS);
  if (!said[0].includes(word)) throw new Error(`The note is not "${word}": ${said[0]}`);
  print(
    writes ? `  The guest writes "${word}" to its disk.\n` : `  The guest reads "${word}" from its disk.\n`,
  );
}

// SPDX-License-Identifier: GPL-2.0-or-later
import { cString } from "../posix/symbols.ts";
import type { ScsiCommand } from "./scsi.ts";

/** Debian 12 and 13 have the first. Other distributions count the same interface higher. */
const LIBRARIES = ["libiscsi.so.7", "libiscsi.so.8", "libiscsi.so.9", "libiscsi.so.10", "libiscsi.so.11"];

/** The functions of iscsi/iscsi.h and iscsi/scsi-lowlevel.h. */
const SYMBOLS = {
  iscsi_create_context: { parameters: ["buffer"], result: "pointer" },
  iscsi_set_session_type: { parameters: ["pointer", "i32"], result: "i32" },
  iscsi_set_targetname: { parameters: ["pointer", "buffer"], result: "i32" },
  iscsi_set_initiator_username_pwd: { parameters: ["pointer", "buffer", "buffer"], result: "i32" },
  iscsi_set_header_digest: { parameters: ["pointer", "i32"], result: "i32" },
  iscsi_set_noautoreconnect: { parameters: ["pointer", "i32"], result: "void" },
  iscsi_set_timeout: { parameters: ["pointer", "i32"], result: "i32" },
  iscsi_full_connect_sync: { parameters: ["pointer", "buffer", "i32"], result: "i32" },
  iscsi_logout_sync: { parameters: ["pointer"], result: "i32" },
  iscsi_get_error: { parameters: ["pointer"], result: "pointer" },
  iscsi_discovery_sync: { parameters: ["pointer"], result: "pointer" },
  iscsi_scsi_command_sync: { parameters: ["pointer", "i32", "pointer", "pointer"], result: "pointer" },
  scsi_create_task: { parameters: ["i32", "buffer", "i32", "i32"], result: "pointer" },
  scsi_task_add_data_in_buffer: { parameters: ["pointer", "i32", "buffer"], result: "i32" },
} as const;

const DISCOVERY = 1, NORMAL = 2;
/** As QEMU: no digest, unless the target needs one. */
const DIGEST_NONE_CRC32C = 1;
/** virtxd kills the process earlier. This ends it if virtxd was killed itself. */
const ORPHAN_S = 30;
const NO_LUN = -1, XFER_READ = 1;
/**
 * Offsets in struct scsi_task. What follows them has moved between libiscsi 1.19 and 1.20 under the same
 * soname, so answers are read into a buffer of our own.
 */
const STATUS = 0, SENSE_KEY = 52;
const GOOD = 0, CHECK_CONDITION = 2, UNIT_ATTENTION = 6;
/** A new session first hears of the events that it has missed, one for each command. */
const ATTENTIONS_MAX = 8;

/** Where and as whom to log in. */
export interface Login {
  /** "10.0.0.5:3260". */
  readonly portal: string;
  /** Undefined for a discovery. */
  readonly target?: string | undefined;
  readonly initiator: string;
  readonly chap?: { readonly user: string; readonly password: string } | undefined;
}

/** A failure that libiscsi has reported, in its words. */
export class SessionError extends Error {}

/**
 * A session with a target, by libiscsi. Each call blocks for as long as the target likes, and nothing is
 * freed. So this is only for the process of probe.ts.
 */
export class Session {
  readonly #library = openLibrary().symbols;
  readonly #context: Deno.PointerValue;

  /**
   * Logs in.
   * @throws SessionError; Deno.errors.NotFound if libiscsi is not installed
   */
  constructor({ portal, target, initiator, chap }: Login) {
    const library = this.#library;
    const context = this.#context = library.iscsi_create_context(cString(initiator));
    if (context === null) throw new SessionError("libiscsi cannot make a session");
    library.iscsi_set_session_type(context, target === undefined ? DISCOVERY : NORMAL);
    library.iscsi_set_header_digest(context, DIGEST_NONE_CRC32C);
    library.iscsi_set_noautoreconnect(context, 1);
    library.iscsi_set_timeout(context, ORPHAN_S);
    if (target !== undefined) library.iscsi_set_targetname(context, cString(target));
    if (chap) library.iscsi_set_initiator_username_pwd(context, cString(chap.user), cString(chap.password));
    if (library.iscsi_full_connect_sync(context, cString(portal), NO_LUN) !== 0) throw this.#error();
  }

  /** The names of the targets that the portal shows to this initiator, at most `max`. */
  targets(max: number): readonly string[] {
    const names: string[] = [];
    // struct iscsi_discovery_address { next, target_name, … }
    let entry = this.#library.iscsi_discovery_sync(this.#context);
    while (entry !== null && names.length < max) {
      const view = new Deno.UnsafePointerView(entry);
      names.push(textAt(view.getPointer(8)));
      entry = view.getPointer(0);
    }
    return names;
  }

  /**
   * Sends a command to a LUN.
   * @returns the answer, filled up with zeros
   * @throws SessionError
   */
  read(lun: number, { cdb, bytes }: ScsiCommand): Uint8Array {
    const library = this.#library;
    for (let attentions = 0;; attentions++) {
      const answer = new Uint8Array(new ArrayBuffer(bytes));
      const task = library.scsi_create_task(cdb.length, cdb, XFER_READ, bytes);
      if (task === null || library.scsi_task_add_data_in_buffer(task, bytes, answer) !== 0) {
        throw new SessionError("libiscsi cannot make a command");
      }
      if (library.iscsi_scsi_command_sync(this.#context, lun, task, null) === null) throw this.#error();
      const view = new Deno.UnsafePointerView(task);
      const status = view.getInt32(STATUS);
      if (status === GOOD) return answer;
      const isAttention = status === CHECK_CONDITION && view.getInt32(SENSE_KEY) === UNIT_ATTENTION;
      if (!isAttention || attentions === ATTENTIONS_MAX) throw this.#error(`SCSI status ${status}`);
    }
  }

  /** Logs out, so that the target does not report a lost connection. */
  end(): void {
    this.#library.iscsi_logout_sync(this.#context);
  }

  #error(otherwise = "the connection has ended"): SessionError {
    return new SessionError(textAt(this.#library.iscsi_get_error(this.#context)).trim() || otherwise);
  }
}

function openLibrary(): Deno.DynamicLibrary<typeof SYMBOLS> {
  for (const name of LIBRARIES) {
    try {
      return Deno.dlopen(name, SYMBOLS);
    } catch {
      // This host may have the next one.
    }
  }
  throw new Deno.errors.NotFound("libiscsi");
}

/** Reads a C string of libiscsi, which may come from the target, as printable ASCII. */
function textAt(pointer: Deno.PointerValue): string {
  if (pointer === null) return "";
  const view = new Deno.UnsafePointerView(pointer);
  let text = "";
  for (let at = 0, byte; at < 255 && (byte = view.getUint8(at)) !== 0; at++) {
    text += byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : " ";
  }
  return text;
}

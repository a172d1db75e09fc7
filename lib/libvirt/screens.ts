// SPDX-License-Identifier: GPL-2.0-or-later
import type { Socket } from "node:net";
import { VirtxError } from "../model/error.ts";
import { ByteBuffer } from "../std/bytes.ts";
import { nodeNet } from "../std/node_network.ts";
import { Semaphore } from "../std/semaphore.ts";
import { GuestProfile } from "./apparmor.ts";
import { JobOperation } from "./bindings/constants.ts";
import type { Domain } from "./bindings/domain.ts";
import { takeString } from "./bindings/memory.ts";
import { isCommitting } from "./mirrors.ts";
import type { Scheduler } from "./calls/scheduler.ts";

/** VIR_DOMAIN_OPEN_GRAPHICS_SKIPAUTH: virtxd has checked who asks. */
const SKIP_AUTHENTICATION = 1;
/** The guest chooses the size of its screen, so its picture needs a limit. */
const PICTURE_MAX_BYTES = 16 * 1024 * 1024;
const PIECE_BYTES = 256 * 1024;
/** How many pictures are taken at a time. A page of thumbnails must not delay changes of VMs. */
const PICTURES_MAX = 2;

/** The screens of the running guests. */
export class Screens {
  readonly #scheduler: Scheduler;
  readonly #pictures = new Semaphore(PICTURES_MAX);

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * virDomainOpenGraphicsFD: a new connection to QEMU's VNC server. It needs no libvirt from then on.
   * @param index the position of the screen among the `<graphics>` of the domain
   * @throws VirtxError also `unavailable` while the guest migrates, or its memory is saved
   */
  async open(uuid: string, index: number): Promise<Socket> {
    let isAwaited = true;
    try {
      return await this.#scheduler.change("open the VNC console of", uuid, async (domain) => {
        await requireNoJob(domain);
        const fd = await domain.call((libvirt, pointer) =>
          libvirt.virDomainOpenGraphicsFD(pointer, index, SKIP_AUTHENTICATION)
        );
        const socket = new (nodeNet().Socket)({ fd, readable: true, writable: true });
        if (!isAwaited) socket.destroy(); // libvirt has answered after the deadline
        return socket;
      });
    } finally {
      isAwaited = false;
    }
  }

  /** virDomainScreenshot: what the first screen shows now, as PNG. */
  picture(uuid: string): Promise<Uint8Array<ArrayBuffer>> {
    return this.#pictures.run(() =>
      this.#scheduler.relabel("take a screenshot of", uuid, takePicture, "change")
    );
  }
}

/** libvirt would wait for the end of the job. Meanwhile virtxd could not even abort it. */
async function requireNoJob(domain: Domain): Promise<void> {
  const job = await domain.job();
  if (job === undefined || job.operation === JobOperation.backup) return;
  const what = job.operation === JobOperation.migrationOut ? "it migrates" : "its memory is saved";
  throw new VirtxError("unavailable", `libvirt lets no new viewer in while ${what}`, { retryAfterS: 1 });
}

async function takePicture(domain: Domain): Promise<Uint8Array<ArrayBuffer>> {
  // libvirt regenerates the profile after a screenshot. Open files stay usable, but a commit reopens some.
  if (await new GuestProfile(domain.uuid).exists() && await isCommitting(domain)) {
    const why = "under AppArmor, that would break the snapshot merge in progress";
    throw new VirtxError("unavailable", why, { retryAfterS: 10 });
  }
  const stream = await domain.newStream();
  try {
    const type = takeString(
      domain.libvirt,
      await domain.object((libvirt, pointer) => libvirt.virDomainScreenshot(pointer, stream, 0, 0)),
    );
    if (type !== "image/png") {
      throw new VirtxError("refused", "its QEMU makes no PNG; version 7.1 or later does");
    }
    const picture = await receiveAll(domain, stream);
    await domain.call((libvirt) => libvirt.virStreamFinish(stream));
    return picture;
  } catch (error) {
    await domain.call((libvirt) => libvirt.virStreamAbort(stream)).catch(() => {}); // it may not be open
    throw error;
  } finally {
    domain.libvirt.virStreamFree(stream);
  }
}

async function receiveAll(domain: Domain, stream: Deno.PointerObject): Promise<Uint8Array<ArrayBuffer>> {
  const [all, piece] = [new ByteBuffer(), new Uint8Array(PIECE_BYTES)];
  while (all.length <= PICTURE_MAX_BYTES) {
    const count = await domain.call((libvirt) =>
      libvirt.streamRecvOnPool(stream, piece, BigInt(PIECE_BYTES))
    );
    if (count === 0) return all.bytes;
    all.append(piece.subarray(0, count));
  }
  throw new VirtxError("refused", `its picture has more than ${PICTURE_MAX_BYTES} bytes`);
}

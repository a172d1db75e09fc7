// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DomainState } from "../../../../lib/libvirt/bindings/constants.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { resumeAfterIoError } from "../../../../lib/vm/attach/resumption.ts";

const IO_ERROR = 5;

Deno.test("a guest on NFS that is paused again is told of locks that its server may have dropped", async () => {
  const hypervisor = {
    state: () => Promise.resolve({ state: DomainState.paused, reason: IO_ERROR }),
    diskErrors: () => Promise.resolve([{ disk: "vda", isFull: false }]),
    completedRequests: () => Promise.resolve(0),
  };
  const resume = (hasNfs: boolean) =>
    resumeAfterIoError(hypervisor, "vm", { resume: async () => {}, what: "resume", hasNfs, lookMs: 1 });
  await assert.rejects(resume(false), { kind: "conflict", message: /paused again .* or unreachable\?$/ });
  await assert.rejects(resume(true), { kind: "conflict", message: /"lost" locks.*kill it and start it/ });
});

Deno.test("storage that blocks QEMU's monitor is named as the cause, before and after the resume", async () => {
  for (
    const [answers, message] of [
      [0, /^Cannot resume: its disk vda has not/],
      [1, /not paused any more, but its disk vda/],
    ] as const
  ) {
    let asked = 0;
    const hypervisor = {
      state: () => Promise.resolve({ state: DomainState.running, reason: 0 }),
      diskErrors: () => Promise.resolve([{ disk: "vda", isFull: false }]),
      completedRequests: () => asked++ < answers ? Promise.resolve(0) : new Promise<number>(() => {}),
    };
    const options = { resume: async () => {}, what: "resume", hasNfs: false, lookMs: 1 };
    await assert.rejects(resumeAfterIoError(hypervisor, "vm", options), { kind: "timeout", message });
  }
});

Deno.test("so it is if QEMU blocks on the size of an image, or on the repeated request", async () => {
  const resume = () => Promise.reject(new VirtxError("timeout", "libvirt did not answer"));
  const attempt = (state: number, errors: Promise<{ disk: string; isFull: boolean }[]>) =>
    resumeAfterIoError(
      {
        state: () => Promise.resolve({ state, reason: 0 }),
        diskErrors: () => errors,
        completedRequests: () => Promise.resolve(0),
      },
      "vm",
      { resume, what: "resume", hasNfs: false, lookMs: 1 },
    );
  const failed = Promise.resolve([{ disk: "vda", isFull: false }]), { paused, running } = DomainState;
  await assert.rejects(attempt(paused, new Promise(() => {})), /Cannot resume: its storage has not answered/);
  await assert.rejects(attempt(running, failed), /not paused any more, but its disk vda/);
  await assert.rejects(attempt(paused, failed), { message: "libvirt did not answer" });
});

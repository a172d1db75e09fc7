// SPDX-License-Identifier: GPL-2.0-or-later

/**
 * Lets VMs start concurrently while their host has the memory for all of them. Further ones wait for those
 * before them, so that the placement sees what is really left.
 */
export class StartQueue {
  readonly #hosts: ReadonlyMap<string, { headroomMiB: number; earlier: Promise<unknown> }>;

  constructor(hosts: readonly { readonly uuid: string; readonly memoryheadroom?: number | undefined }[]) {
    this.#hosts = new Map(
      hosts.map((
        { uuid, memoryheadroom = Infinity },
      ) => [uuid, { headroomMiB: memoryheadroom, earlier: Promise.resolve() }]),
    );
  }

  /** @param start is told whether the host may lack the memory */
  run<T>(
    vm: { readonly host: string; readonly memory?: number | undefined },
    start: (isTight: boolean) => Promise<T>,
  ): Promise<T> {
    const host = this.#hosts.get(vm.host);
    if (host === undefined) return start(false);
    host.headroomMiB -= vm.memory ?? 0;
    const started = host.headroomMiB < 0 ? host.earlier.then(() => start(true)) : start(false);
    host.earlier = Promise.allSettled([host.earlier, started]);
    return started;
  }
}

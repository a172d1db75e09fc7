// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Tunnels: TCP connections to a guest through the API, for `vm ssh`, `exec`, `cp` and `port-forward`.
 *
 * A tunnel is a WebSocket like a console's, and shares its authorization, audit, forwarding and flow control.
 * The VM's host opens the connection (server/tunnels.ts). A guest can claim any address, so
 * server/packet_path.ts asks the kernel whether packets to that address end at the VM's own tap. The tunnel
 * ends as soon as that changes.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { addTunnelOperations } from "./routes/tunnels.ts";
import type { Tunnels } from "./server/tunnels.ts";

export const tunnelsFeature: ServerFeature<() => Promise<Tunnels>> = {
  open({ core, apiPorts }) {
    const load = once(async () => new (await import("./server/tunnels.ts")).Tunnels(core));
    apiPorts.guestPorts = {
      isReachable: async (vm) => await (await load()).isReachable(vm),
      connect: async (vm, port) => await (await load()).connect(vm, port),
    };
    return load;
  },

  addRoutes: addTunnelOperations,
};

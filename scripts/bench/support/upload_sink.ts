// SPDX-License-Identifier: GPL-2.0-or-later
/** A bare TLS server that writes each request's body to stable storage. Prints its port. */
if (import.meta.main) {
  const [directory] = Deno.args, read = (name: string) => Deno.readTextFileSync(`${directory}/${name}`);
  const onListen = ({ port }: Deno.NetAddr) => Deno.stdout.writeSync(new TextEncoder().encode(`${port}`));
  Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: read("cert"), key: read("key"), onListen },
    async ({ body }) => {
      using file = await Deno.create(`${directory}/received`);
      await body?.pipeTo(file.writable, { preventClose: true });
      await file.sync();
      return new Response();
    },
  );
}

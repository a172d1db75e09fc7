// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import type { ErrorKind, FieldIssue } from "../../model/error.ts";
import type { User } from "../../model/access/principal.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import type { VmCreateOptions, VmUpdateOptions } from "../../model/vm.ts";
import type { Deprecation, Exchange } from "./exchange.ts";
import type { FilterFields } from "../../wire/filter_body.ts";
import type { TimeoutClass } from "./forwarder.ts";
import type { VmScope } from "../../model/access/vm_scope.ts";

/**
 * Who may call an operation: anybody, people with at least this role, or only other hosts of the
 * cluster. Operators run VMs and change them. Only admins do what affects hosts, what cannot be undone, and
 * what may reach into a host, such as definitions in libvirt's XML. See authorization.ts.
 */
export type Access = "public" | "viewer" | "operator" | "admin" | "peer";

/** The UUID of the host that answers a request. Empty or undefined means the host that receives it. */
export type FoundHost = string | undefined | Promise<string | undefined>;

/** The group of an operation in the documentation. */
export type Tag =
  | "VMs"
  | "Hosts"
  | "Operations"
  | "Tokens"
  | "Images"
  | "Snapshots"
  | "Backups"
  | "Replication"
  | "Trash"
  | "Storage"
  | "Networks"
  | "High availability"
  | "Service"
  | "Between hosts"
  | "Between clusters";

/** An operation of the API. Its route, validation, types and documentation all come from this definition. */
export interface Operation<Query extends z.ZodObject, Body extends z.ZodType> {
  /** The operationId, as in protocol.md §1. Users with a private scope need it in privacy/routes.ts. */
  readonly id: string;
  readonly access: Access;
  readonly forTeams?: TeamAccess;
  readonly method: "get" | "post" | "put" | "delete";
  /** An OpenAPI path template. It can have one parameter: {uuid}, or {name} for what has no UUID. */
  readonly path: string;
  readonly tag: Tag;
  readonly summary: string;
  readonly description?: string;
  readonly deprecated?: Deprecation;
  /** Query parameters. Others are refused. */
  readonly query?: Query;
  readonly body?: JsonBody<Body>;
  /** Instead of `body`: the handler streams it from the request. Such a request cannot be forwarded. */
  readonly hasBinaryBody?: boolean;
  /** The fields of a filter that the prototype's client sends in the body. */
  readonly filter?: FilterFields;
  /** Request headers that it reads, for the documentation. */
  readonly headers?: Readonly<Record<string, RequestHeader>>;
  /** Whether the answer only ends when the client disconnects. */
  readonly streams?: boolean;
  /** Successful answers by status. */
  readonly answers: Readonly<Record<number, Answer>>;
  /** Set if it changes nothing although its method is not GET. It is then logged like a read. */
  readonly readsOnly?: boolean;
  /**
   * Which host answers: the host of the VM in the path, or the host whose UUID the function returns. Without
   * either, the host that receives the request.
   */
  readonly at?: "vm" | ((input: Input<Query, Body>) => FoundHost);
  /**
   * A host that the request names, beside the VM or host in its path. Empty means the host that receives the
   * request, and undefined that it could be any. It decides for users whose tokens are for certain hosts.
   */
  readonly namedHost?: (input: Input<Query, Body>) => string | undefined;
  /**
   * Whether the answer has nothing of hosts that the user may not see (see visibleHosts). Without it, users
   * whose tokens are for certain hosts can only call operations that are about one VM or host.
   */
  readonly isFiltered?: boolean;
  /** Whether it starts a VM, which the limits of a token can prevent. */
  readonly starts?: boolean | ((input: Input<Query, Body>) => boolean);
  /** Whether it makes a backup. Its body then gets what is left of a disk quota, as `quota`. */
  readonly backsUp?: boolean;
  /** The snapshot that it takes of the VM in the path, which counts towards a disk quota. */
  readonly snapshot?: (input: Input<Query, Body>) => SnapshotOptions;
  /**
   * Whether a user asks about something that the same user began. It decides for users whose tokens are
   * limited to certain VMs. Without it, the VM in the path and the definition in the body decide.
   */
  readonly isOwn?: (input: Input<Query, Body>, user: User) => Promise<boolean>;
  /**
   * The data that it is about, if that outlasts its VM: the name of a backup of the VM in the path, or the id
   * of an entry of the trash. Its owner decides for scoped tokens, see TokenGuard.
   */
  readonly data?: (input: Input<Query, Body>) => { readonly backup: string } | TrashRequest;
  /**
   * The create or update that it works out by itself. Scoped tokens are checked as if they had requested
   * that. The body of one that creates must take `custom`, for the field that such a token needs.
   * `pinned` is added to the body, so that the handler acts on what was checked.
   */
  readonly performs?: (
    input: Input<Query, Body>,
  ) => Promise<
    | { readonly create: VmCreateOptions }
    | { readonly update: VmUpdateOptions; readonly pinned?: object }
    | undefined
  >;
  /** The uploads and images that it touches. All but administrators are confined to their own. */
  readonly transfer?: (input: Input<Query, Body>) => Transfer;
  /**
   * Called after another host has carried it out, before the client is answered, so that this host shows the
   * result as well. Changes of VMs do not need it.
   */
  readonly catchUp?: () => Promise<void>;
  /**
   * Checks a change instead of the handler, if the request has `dry_run=true`. It throws what the change
   * would throw. If it returns a text, that is a warning, and a Response is the answer. Other results are
   * ignored.
   */
  readonly dryRun?: (input: Input<Query, Body>) => unknown;
  /** Whether it is carried out as an operation that can be looked up. See Tracking. */
  readonly tracked?: boolean;
  /** What a request is about, if its path does not say it. For the audit trail. */
  readonly target?: (input: Input<Query, Body>) => string;
  /** How long another host may take to answer. The default depends on the method. */
  readonly timeoutClass?: TimeoutClass;
  /** Possible failures beside those that every operation has. */
  readonly failures?: readonly ErrorKind[];
}

/** Opens an operation for admins to some scoped operators. It cannot be forwarded, as scopes are not. */
export interface TeamAccess {
  readonly admits: (scope: VmScope) => boolean;
  /** Such a scope in words. */
  readonly needs: string;
}

/** See {@link Operation.data}. */
export interface TrashRequest {
  readonly trash: string;
  /** Another name for the deleted VM. */
  readonly name?: string | undefined;
  /** The MAC addresses of NICs that it leaves behind. */
  readonly removedNics?: readonly string[] | undefined;
  /** Whether an existing VM gets the entry's disks. */
  readonly isUndo?: boolean;
}

/** See {@link Operation.transfer}. */
export interface Transfer {
  /** The path or URL that it reads. */
  readonly source?: string;
  /** The file that it uploads, with its full size. */
  readonly upload?: { readonly path: string; readonly bytes: number };
  /** The size of a new image is unknown until it is unpacked, so the handler gets {@link Input.quotaMiB}. */
  readonly addsImage?: boolean;
  readonly deletesImage?: string;
  /** It defines a VM from the domain XML in its source. */
  readonly hasXml?: boolean | undefined;
  /** It opens the guest's file systems with libguestfs, whose appliance runs as root. */
  readonly editsGuest?: boolean | undefined;
}

export interface RequestHeader {
  readonly description: string;
  readonly example: string;
  /** A regular expression for the value. */
  readonly pattern?: string;
}

/** The JSON body of a request. */
export interface JsonBody<Body extends z.ZodType> {
  readonly schema: Body;
  /** Whether the body can be missing or `null`. Then every field has its default. */
  readonly optional?: boolean;
  /** Rules between fields. They are checked only if each field is valid. */
  readonly rules?: (body: z.output<Body>) => readonly FieldIssue[];
  /** An example for the documentation. */
  readonly example?: unknown;
}

export interface Answer {
  readonly description: string;
  /** The schema of the JSON body, or undefined if there is no body. */
  readonly schema?: z.ZodType;
  /** The body's media type, if it is not JSON. */
  readonly type?: string;
  /** Headers that the answer may have, with their meaning. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** The checked request for a handler. */
export interface Input<Query extends z.ZodObject, Body extends z.ZodType> {
  /** The UUID in the path, or empty if the path has none. */
  readonly uuid: string;
  /** The name in the path, likewise. */
  readonly name: string;
  readonly query: z.output<Query>;
  readonly body: z.output<Body>;
  /** The body as it arrived. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly request: Request;
  readonly exchange: Exchange;
  /** What is left of the sender's disk quota, for a new image. */
  readonly quotaMiB?: number;
}

/**
 * Answers a checked request. It should be synchronous if possible: a promise would cost more than the work
 * itself.
 */
export type OperationHandler<Query extends z.ZodObject, Body extends z.ZodType> = (
  input: Input<Query, Body>,
) => Response | Promise<Response>;

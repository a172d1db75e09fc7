// SPDX-License-Identifier: GPL-2.0-or-later
/** The part of version 6 of the plugin protocol (tfplugin6) that the provider uses. */
import protobuf from "protobufjs";

/** Only the numbers and types of the fields have to match the client's. */
const DEFINITION = `syntax = "proto3";
message Empty {}
message Encoded { bytes msgpack = 1; }
message Step { oneof selector { string attribute = 1; string key = 2; int64 index = 3; } }
message Path { repeated Step steps = 1; }
message Diagnostic { int32 severity = 1; string summary = 2; string detail = 3; Path path = 4; }
message Attribute {
  string name = 1; bytes type = 2; string description = 3;
  bool required = 4; bool optional = 5; bool computed = 6; bool sensitive = 7;
}
message NestedBlock { string name = 1; Block block = 2; int32 nesting = 3; }
message Block { repeated Attribute attributes = 2; repeated NestedBlock blocks = 3; string description = 4; }
message Schema { Block block = 2; }
message Capabilities { bool plansDestroy = 1; bool isSchemaCacheable = 2; }
message RawState { bytes json = 1; }
message Imported { string type = 1; Encoded state = 2; }

message Schemas {
  Schema provider = 1; map<string, Schema> resources = 2; map<string, Schema> dataSources = 3;
  repeated Diagnostic diagnostics = 4; Capabilities capabilities = 6;
}
message Configuration { Encoded config = 2; }
message TypedConfig { string type = 1; Encoded config = 2; }
message Upgrade { string type = 1; RawState raw = 3; }
message Refresh { string type = 1; Encoded state = 2; bytes private = 3; }
message Change {
  string type = 1; Encoded prior = 2; Encoded planned = 3; Encoded config = 4; bytes private = 5;
}
message Import { string type = 1; string id = 2; }
message Verdict { repeated Diagnostic diagnostics = 1; }
message Result { Encoded state = 1; repeated Diagnostic diagnostics = 2; }
message ReadResult { Encoded state = 1; repeated Diagnostic diagnostics = 2; bytes private = 3; }
message PlanResult {
  Encoded state = 1; repeated Path requiresReplace = 2; bytes private = 3; repeated Diagnostic diagnostics = 4;
}
message ApplyResult { Encoded state = 1; bytes private = 2; repeated Diagnostic diagnostics = 3; }
message ImportResult { repeated Imported resources = 1; repeated Diagnostic diagnostics = 2; }`;

/** The messages of each call: its request and its response. */
export const CALL_MESSAGES: Readonly<Record<keyof Calls, readonly [string, string]>> = {
  GetProviderSchema: ["Empty", "Schemas"],
  ValidateProviderConfig: ["Empty", "Empty"],
  ValidateResourceConfig: ["TypedConfig", "Verdict"],
  ValidateDataResourceConfig: ["TypedConfig", "Verdict"],
  ConfigureProvider: ["Configuration", "Verdict"],
  UpgradeResourceState: ["Upgrade", "Result"],
  ReadResource: ["Refresh", "ReadResult"],
  PlanResourceChange: ["Change", "PlanResult"],
  ApplyResourceChange: ["Change", "ApplyResult"],
  ImportResourceState: ["Import", "ImportResult"],
  ReadDataSource: ["TypedConfig", "Result"],
  StopProvider: ["Empty", "Empty"],
};

/** A value of the configuration language; see values.ts. */
export interface Encoded {
  readonly msgpack: Uint8Array;
}

export const Severity = { error: 1, warning: 2 } as const;

export interface PathMessage {
  readonly steps: readonly ({ attribute: string } | { index: number })[];
}

export interface Diagnostic {
  readonly severity: (typeof Severity)[keyof typeof Severity];
  readonly summary: string;
  readonly detail: string;
  readonly path?: PathMessage;
}

/** A response. Its other fields are those of its message. */
export interface Response {
  readonly diagnostics?: readonly Diagnostic[];
  readonly [field: string]: unknown;
}

interface Typed {
  /** The type of resource or data source: `virtx_vm`. */
  readonly type: string;
}

export interface ReadRequest extends Typed {
  readonly state: Encoded;
  readonly private: Uint8Array;
}

export interface ChangeRequest extends Typed {
  /** For a plan, that of the state. For an apply and for the plan of a successor, that of the plan. */
  readonly private: Uint8Array;
  readonly prior: Encoded;
  readonly planned: Encoded;
  readonly config: Encoded;
}

type Call<Request> = (request: Request) => Response | Promise<Response>;

/** What a provider answers. The client takes any other call as not implemented. */
export interface Calls {
  readonly GetProviderSchema: Call<unknown>;
  readonly ValidateProviderConfig: Call<unknown>;
  readonly ValidateResourceConfig: Call<Typed & { readonly config: Encoded }>;
  readonly ValidateDataResourceConfig: Call<Typed & { readonly config: Encoded }>;
  readonly ConfigureProvider: Call<{ readonly config: Encoded }>;
  readonly UpgradeResourceState: Call<Typed & { readonly raw: { readonly json: Uint8Array } }>;
  readonly ReadResource: Call<ReadRequest>;
  readonly PlanResourceChange: Call<ChangeRequest>;
  readonly ApplyResourceChange: Call<ChangeRequest>;
  readonly ImportResourceState: Call<Typed & { readonly id: string }>;
  readonly ReadDataSource: Call<Typed & { readonly config: Encoded }>;
  readonly StopProvider: Call<unknown>;
}

/** Converts one type of message from and to its bytes. */
export interface Codec {
  readonly encode: (message: object) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => object;
}

/** Returns the codecs by the names in {@link CALL_MESSAGES}. */
export function loadCodecs(): (name: string) => Codec {
  const { root } = protobuf.parse(DEFINITION, { keepCase: true });
  return (name) => {
    const type = root.lookupType(name);
    return { encode: (message) => type.encode(message).finish(), decode: (bytes) => type.decode(bytes) };
  };
}

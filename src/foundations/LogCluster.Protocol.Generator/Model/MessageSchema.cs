namespace LogCluster.Protocol.Generator.Model;

internal sealed record MessageSchema
{
    public required MessageKind Kind { get; init; }

    public required string Name { get; init; }

    /// <summary>The message's API key or record type number; null for message kinds that have neither.</summary>
    public int? Key { get; init; }

    public required VersionRange Versions { get; init; }

    public VersionRange Flexible { get; init; } = VersionRange.None;

    /// <summary>Whether the newest version is unstable and not announced.</summary>
    public bool LatestUnstable { get; init; }

    /// <summary>The name of the paired message: a request's response, or a response's request.</summary>
    public string? Counterpart { get; init; }

    public string? Comment { get; init; }

    public required StructSchema Body { get; init; }

    /// <summary>All types that the message declares, in order.</summary>
    public required EquatableArray<StructSchema> Structs { get; init; }

    /// <summary>The types of the shared schemas, under the names by which fields refer to them: <c>Shared.Listener</c>.</summary>
    public required EquatableArray<StructSchema> SharedStructs { get; init; }

    public VersionRange FlexibleVersions => Flexible.Intersect(Versions);

    public string Namespace =>
        Kind switch
        {
            MessageKind.Metadata => "LogCluster.Protocol.MetadataRecords",
            MessageKind.Control => "LogCluster.Protocol.ControlRecords",
            MessageKind.GroupKey or MessageKind.GroupValue => "LogCluster.Protocol.GroupRecords",
            _ => "LogCluster.Protocol",
        };

    public StructSchema FindStruct(string name) => Structs.Concat(SharedStructs).First(candidate => candidate.Name == name);
}

internal enum MessageKind
{
    Request,
    Response,
    Header,

    /// <summary>A record of the cluster metadata log.</summary>
    Metadata,

    /// <summary>Key or value of a control record.</summary>
    Control,

    /// <summary>Key of a record of __consumer_offsets.</summary>
    GroupKey,

    /// <summary>Value of a record of __consumer_offsets.</summary>
    GroupValue,

    /// <summary>Any other data in this encoding.</summary>
    Data,
}

/// <summary>The body of a message, or a type that it declares.</summary>
internal sealed record StructSchema(string Name, EquatableArray<FieldSchema> Fields, SourcePosition Position);

/// <summary>The type number and class name of a record, for the tables.</summary>
internal sealed record RecordType(MessageKind Kind, int Type, string Name);

/// <summary>One parsed .kmsg file: an API with its two messages, or other messages. Empty if there are errors.</summary>
internal sealed record SchemaFile(string Path, ApiSchema? Api, EquatableArray<MessageSchema> Messages, EquatableArray<SchemaError> Errors)
{
    public EquatableArray<EnumSchema> Enums { get; init; } = EquatableArray<EnumSchema>.Empty;
}

/// <summary>An enum, which is encoded as an int8.</summary>
internal sealed record EnumSchema(string Name, string? Comment, EquatableArray<EnumMember> Members);

internal sealed record EnumMember(string Name, int Value, string? Comment);

/// <summary>A fault in a schema file. Line and column start at 0.</summary>
internal sealed record SchemaError(string Message, int Line, int Column);

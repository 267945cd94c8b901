namespace LogCluster.Protocol.Generator.Model;

/// <summary>One field as declared in the schema. Its version ranges may exceed those of the message.</summary>
internal sealed record FieldSchema
{
    public required string Name { get; init; }

    public required FieldType Type { get; init; }

    public VersionRange Versions { get; init; } = VersionRange.All;

    public VersionRange Nullable { get; init; } = VersionRange.None;

    /// <summary>The default as it is written in the schema; null for the default of the type.</summary>
    public string? Default { get; init; }

    /// <summary>Whether the value may be lost in versions without the field.</summary>
    public bool Ignorable { get; init; }

    public int? Tag { get; init; }

    /// <summary>Whether the field uses the classic, non-compact encoding even in flexible versions.</summary>
    public bool Classic { get; init; }

    /// <summary>Whether the field's type can cache its encoded bytes, so that many messages reuse them.</summary>
    public bool Cacheable { get; init; }

    public string? Comment { get; init; }

    public SourcePosition Position { get; init; }

    public bool IsErrorCode => Type is { Element: WireType.Int16, IsArray: false } && Name.EndsWith("ErrorCode", StringComparison.Ordinal);

    public bool DefaultsToNull => Default == "null";
}

/// <summary>The type of a field. For an array, <paramref name="Element"/> is the type of its elements.</summary>
internal sealed record FieldType(WireType Element, bool IsArray, string? StructName)
{
    public bool IsStruct => Element == WireType.Struct && !IsArray;

    /// <summary>The name by which a field refers to a shared message itself, as in <c>RestorePoint.Whole</c>.</summary>
    public const string Whole = nameof(Whole);

    public bool IsShared => StructName?.Contains(".") == true;

    /// <summary>The enum that an int8 field represents; null for all other fields.</summary>
    public string? EnumName { get; init; }

    /// <summary>Whether the encoding can express null.</summary>
    public bool MayBeNull => IsArray || Element is WireType.String or WireType.Bytes or WireType.Records or WireType.Struct;
}

/// <summary>Kafka's primitive types, and Struct for declared types.</summary>
internal enum WireType
{
    Bool,
    Int8,
    Int16,
    UInt16,
    Int32,
    UInt32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    Records,
    Struct,
}

using LogCluster.Protocol.Generator.Model;

namespace LogCluster.Protocol.Generator.Emit;

/// <summary>A field of a message, with its properties in each version.</summary>
internal sealed class FieldContext(MessageSchema message, StructSchema owner, FieldSchema schema)
{
    public MessageSchema Message { get; } = message;

    public FieldSchema Schema { get; } = schema;

    public VersionRange Present { get; } = schema.Versions.Intersect(message.Versions);

    public bool IsTagged => Schema.Tag is not null;

    public FieldType Type => Schema.Type;

    public string PropertyType => CSharpType.OfProperty(Message, Schema);

    public string ElementType => CSharpType.OfElement(Message, Schema);

    /// <summary>The name of the field for error texts, such as FetchRequest.FetchTopic.TopicId.</summary>
    public string QualifiedName { get; } =
        ReferenceEquals(owner, message.Body) ? $"{message.Name}.{schema.Name}" : $"{message.Name}.{owner.Name}.{schema.Name}";

    /// <summary>Whether the field can be null. RecordData represents null itself.</summary>
    public bool HasNull => !Schema.Nullable.IsEmpty;

    public bool IsCompact(int version) => !Schema.Classic && Message.FlexibleVersions.Contains(version);

    public bool IsNullable(int version) => Schema.Nullable.Contains(version);

    public string Compact(int version) => IsCompact(version) ? "Compact" : "";

    public string NullableWord(int version) => IsNullable(version) ? "Nullable" : "";
}

/// <summary>Maps schema types to C# types.</summary>
internal static class CSharpType
{
    /// <summary>
    /// Returns whether null represents the field's default. A tagged struct that is not nullable is still null in C# while it is absent:
    /// most messages lack it, and an object for each would waste memory.
    /// </summary>
    public static bool IsAbsentWhenDefault(FieldSchema field) => field is { Tag: not null, Type.IsStruct: true } && field.Nullable.IsEmpty;

    public static string OfProperty(MessageSchema message, FieldSchema field)
    {
        var type = field.Type.IsArray ? $"List<{OfElement(message, field)}>" : OfElement(message, field);
        var hasNull = !field.Nullable.IsEmpty || IsAbsentWhenDefault(field);
        return hasNull && field.Type is not { Element: WireType.Records, IsArray: false } ? type + "?" : type;
    }

    public static string OfElement(MessageSchema message, FieldSchema field) =>
        field.Type.Element switch
        {
            WireType.Bool => "bool",
            WireType.Int8 => field.Type.EnumName is { } name ? $"LogCluster.Protocol.{name}" : "sbyte",
            WireType.Int16 => field.IsErrorCode ? "ErrorCode" : "short",
            WireType.UInt16 => "ushort",
            WireType.Int32 => "int",
            WireType.UInt32 => "uint",
            WireType.Int64 => "long",
            WireType.Float64 => "double",
            WireType.Uuid => "Uuid",
            WireType.String => "string",
            WireType.Bytes => "ReadOnlyMemory<byte>",
            WireType.Records => "RecordData",
            _ when field.Type.StructName!.Split('.') is { Length: 2 } parts && parts[1] == FieldType.Whole =>
                $"LogCluster.Protocol.{parts[0]}",
            _ => $"{(field.Type.IsShared ? "LogCluster.Protocol" : message.Name)}.{field.Type.StructName}",
        };

    /// <summary>Returns the type suffix of the reader and writer methods, such as <c>Int32</c> in <c>ReadInt32</c>.</summary>
    public static string MethodSuffix(WireType type) =>
        type switch
        {
            WireType.UInt16 => "UInt16",
            WireType.UInt32 => "UInt32",
            _ => type.ToString(),
        };
}

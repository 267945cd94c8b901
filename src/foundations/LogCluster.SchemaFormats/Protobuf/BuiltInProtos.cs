using Google.Protobuf;
using Google.Protobuf.Compiler;
using Google.Protobuf.Reflection;
using Google.Protobuf.WellKnownTypes;
using Google.Type;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// The imports for which Confluent's serializers register no reference: Google's well-known and common types, and Confluent's own.
/// </summary>
internal static class BuiltInProtos
{
    public const string DescriptorPath = "google/protobuf/descriptor.proto";
    public const string MetaPath = "confluent/meta.proto";

    /// <summary>The extension number of Confluent's options.</summary>
    public const int MetaNumber = 1088;

    private static readonly FileDescriptor[] WellKnown =
    [
        AnyReflection.Descriptor,
        ApiReflection.Descriptor,
        DescriptorReflection.Descriptor,
        DurationReflection.Descriptor,
        EmptyReflection.Descriptor,
        FieldMaskReflection.Descriptor,
        SourceContextReflection.Descriptor,
        StructReflection.Descriptor,
        TimestampReflection.Descriptor,
        TypeReflection.Descriptor,
        WrappersReflection.Descriptor,
    ];

    private static FileDescriptor[] Common =>
        field ??= [
            CalendarPeriodReflection.Descriptor,
            ColorReflection.Descriptor,
            DateReflection.Descriptor,
            DatetimeReflection.Descriptor,
            DayofweekReflection.Descriptor,
            DecimalReflection.Descriptor,
            ExprReflection.Descriptor,
            FractionReflection.Descriptor,
            IntervalReflection.Descriptor,
            LatlngReflection.Descriptor,
            LocalizedTextReflection.Descriptor,
            MoneyReflection.Descriptor,
            MonthReflection.Descriptor,
            PhoneNumberReflection.Descriptor,
            PluginReflection.Descriptor,
            PostalAddressReflection.Descriptor,
            QuaternionReflection.Descriptor,
            TimeofdayReflection.Descriptor,
        ];

    /// <summary>Returns the fully qualified name of an options message.</summary>
    public static string NameOf(IMessage options) => $".{options.Descriptor.FullName}";

    public static FileDescriptorProto? FindDescriptor(string path) => Array.Find(WellKnown, file => file.Name == path)?.ToProto();

    /// <summary>Returns one of Google's common types, which a reference with the same name overrides; null for other paths.</summary>
    public static FileDescriptorProto? FindCommon(string path) => Array.Find(Common, file => file.Name == path)?.ToProto();

    /// <summary>
    /// Returns the source of a built-in Confluent .proto file; null for other paths. Clients import these files under different directory
    /// names.
    /// </summary>
    public static string? FindText(string path) =>
        path switch
        {
            MetaPath => "syntax = 'proto3'; package confluent;"
                + "message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }"
                + "message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }"
                + Meta("File", "file")
                + Meta("Message", "message")
                + Meta("Field", "field")
                + Meta("Enum", "enum")
                + Meta("EnumValue", "enum_value"),
            "confluent/type/decimal.proto" or "confluent/types/decimal.proto" =>
                "syntax = 'proto3'; package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
            "confluent/type/variant.proto" =>
                "syntax = 'proto3'; package confluent.type; message Variant { bytes metadata = 1; bytes value = 2; }",
            _ => null,
        };

    private static string Meta(string owner, string name) =>
        $"extend google.protobuf.{owner}Options {{ Meta {name}_meta = {MetaNumber}; }}";
}

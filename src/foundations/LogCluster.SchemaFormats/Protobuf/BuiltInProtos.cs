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
    /// Returns the source of a Confluent file or of a language's features in edition 2023; null for other paths. Clients import Confluent's
    /// files under different directory names.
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
            "google/protobuf/cpp_features.proto" => Features(
                "Cpp",
                "cpp = 1000",
                "optional bool legacy_closed_enum = 1; optional StringType string_type = 2;"
                    + "enum StringType { STRING_TYPE_UNKNOWN = 0; VIEW = 1; CORD = 2; STRING = 3; }"
            ),
            "google/protobuf/java_features.proto" => Features(
                "Java",
                "java = 1001",
                "optional bool legacy_closed_enum = 1; optional Utf8Validation utf8_validation = 2;"
                    + "enum Utf8Validation { UTF8_VALIDATION_UNKNOWN = 0; DEFAULT = 1; VERIFY = 2; }"
            ),
            "google/protobuf/go_features.proto" => Features(
                "Go",
                "go = 1002",
                "optional bool legacy_unmarshal_json_enum = 1; optional APILevel api_level = 2;"
                    + "enum APILevel { API_LEVEL_UNSPECIFIED = 0; API_OPEN = 1; API_HYBRID = 2; API_OPAQUE = 3; }"
            ),
            _ => null,
        };

    private static string Meta(string owner, string name) =>
        $"extend google.protobuf.{owner}Options {{ Meta {name}_meta = {MetaNumber}; }}";

    private static string Features(string language, string extension, string members) =>
        $"package pb; message {language}Features {{ {members} }}"
        + $"extend google.protobuf.FeatureSet {{ optional {language}Features {extension}; }}";
}

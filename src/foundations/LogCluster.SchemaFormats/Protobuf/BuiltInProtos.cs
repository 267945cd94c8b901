using Google.Protobuf;
using Google.Protobuf.Reflection;
using Google.Protobuf.WellKnownTypes;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// The imports for which Confluent's serializers register no reference: Google's well-known and common types, and Confluent's own.
/// </summary>
internal static class BuiltInProtos
{
    public const string DescriptorPath = "google/protobuf/descriptor.proto";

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

    /// <summary>Returns the fully qualified name of an options message.</summary>
    public static string NameOf(IMessage options) => $".{options.Descriptor.FullName}";

    public static FileDescriptorProto? FindDescriptor(string path) => Array.Find(WellKnown, file => file.Name == path)?.ToProto();

    public static string? FindText(string path) =>
        DeclarationsOf(path) is { } text ? $"syntax = 'proto3'; package {path[..path.LastIndexOf('/')].Replace('/', '.')}; {text}" : null;

    private static string? DeclarationsOf(string path) =>
        path switch
        {
            "confluent/meta.proto" => Message("Meta", "string doc; map<string, string> params; repeated string tags")
                + Meta("File", "file")
                + Meta("Message", "message")
                + Meta("Field", "field")
                + Meta("Enum", "enum")
                + Meta("EnumValue", "enum_value"),
            "confluent/type/decimal.proto" => Message("Decimal", "bytes value; uint32 precision; int32 scale"),
            "google/type/calendar_period.proto" => Symbols(
                "CalendarPeriod",
                "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"
            ),
            "google/type/color.proto" => Import("wrappers")
                + Message("Color", "float red; float green; float blue; protobuf.FloatValue alpha"),
            "google/type/date.proto" => Message("Date", "int32 year; int32 month; int32 day"),
            "google/type/datetime.proto" => Import("duration")
                + Message(
                    "DateTime",
                    "int32 year; int32 month; int32 day; int32 hours; int32 minutes; int32 seconds; int32 nanos",
                    "oneof time_offset { protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }"
                )
                + Message("TimeZone", "string id; string version"),
            "google/type/dayofweek.proto" => Symbols(
                "DayOfWeek",
                "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"
            ),
            "google/type/decimal.proto" => Message("Decimal", "string value"),
            "google/type/expr.proto" => Message("Expr", "string expression; string title; string description; string location"),
            "google/type/fraction.proto" => Message("Fraction", "int64 numerator; int64 denominator"),
            "google/type/interval.proto" => Import("timestamp")
                + Message("Interval", "protobuf.Timestamp start_time; protobuf.Timestamp end_time"),
            "google/type/latlng.proto" => Message("LatLng", "double latitude; double longitude"),
            "google/type/money.proto" => Message("Money", "string currency_code; int64 units; int32 nanos"),
            "google/type/month.proto" => Symbols(
                "Month",
                "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"
            ),
            "google/type/phone_number.proto" => "message PhoneNumber { oneof kind { string e164_number = 1; ShortCode short_code = 2; } "
                + $"string extension = 3; {Message("ShortCode", "string region_code; string number")} }}",
            "google/type/postal_address.proto" => Message(
                "PostalAddress",
                "int32 revision; string region_code; string language_code; string postal_code; string sorting_code; "
                    + "string administrative_area; string locality; string sublocality; repeated string address_lines; "
                    + "repeated string recipients; string organization"
            ),
            "google/type/quaternion.proto" => Message("Quaternion", "double x; double y; double z; double w"),
            "google/type/timeofday.proto" => Message("TimeOfDay", "int32 hours; int32 minutes; int32 seconds; int32 nanos"),
            _ => null,
        };

    private static string Import(string name) => $"import 'google/protobuf/{name}.proto';";

    private static string Meta(string owner, string name) => $"extend google.protobuf.{owner}Options {{ Meta {name}_meta = 1088; }}";

    private static string Message(string name, string fields, string more = "") =>
        $"message {name} {{ {Numbered(fields.Split(';'), 1)} {more} }}";

    private static string Symbols(string name, string symbols) => $"enum {name} {{ {Numbered(symbols.Split(' '), 0)} }}";

    private static string Numbered(string[] items, int first) => string.Concat(items.Select((item, at) => $"{item} = {first + at};"));
}

using System.Text;
using LogCluster.SchemaFormats.Common;
using static LogCluster.SchemaFormats.Tests.FormatTests;

namespace LogCluster.SchemaFormats.Tests;

/// <summary>The size limits of the schema formats. In a template, # stands for the repeated part.</summary>
public sealed class FormatLimitTests
{
    [Theory]
    [InlineData("AVRO", "{'type':'fixed','size':1,'name':'#'}", 500)]
    [InlineData("AVRO", "{'type':'fixed','size':1,'name':'F','namespace':'#'}", 498)]
    [InlineData("AVRO", "{'type':'record','name':'R','fields':[{'name':'#','type':'int'}]}", 500)]
    [InlineData("PROTOBUF", "message # {}", 999)]
    public void Name_lengths_are_limited(string format, string template, int lengthMax) =>
        AcceptsUpTo(lengthMax, length => Quoted(format, template.Replace("#", new string('a', (int)length), StringComparison.Ordinal)));

    [Fact]
    public void Protobuf_field_numbers_nesting_and_durations_are_limited()
    {
        AcceptsUpTo((1 << 29) - 1, number => Quoted("PROTOBUF", $"message A {{ optional bool a={number}; }}"));
        AcceptsUpTo(32, depth => Quoted("PROTOBUF", Repeat("message A {", depth) + Repeat("}", depth)));
        var schema = Quoted("PROTOBUF", "import 'google/protobuf/duration.proto'; message A { optional google.protobuf.Duration d=1; }");
        AcceptsUpTo(315_576_000_000, seconds => schema.Encode(BytesOf($"{{'d':'{seconds}s'}}"), new()));
    }

    [Fact]
    public void The_depth_of_a_JSON_record_is_limited() =>
        AcceptsUpTo(200, depth => Quoted("JSON", "{}").Validate(BytesOf(Repeat("[", depth) + Repeat("]", depth)), new()));

    [Fact]
    public void The_length_and_the_exponent_of_a_decimal_are_limited()
    {
        AcceptsUpTo(2_048, length => DecimalOf(0).Encode(BytesOf($"'{Repeat("0", length)}'"), new()));
        AcceptsUpTo(2_047, exponent => DecimalOf(0).Encode(BytesOf($"0e{exponent}"), new()));
    }

    [Theory]
    [InlineData(128, 1_000, true)]
    [InlineData(129, 0, false)]
    [InlineData(1, 1_001, false)]
    public void A_huge_decimal_is_not_formatted_as_a_number(int sizeBytes, int scale, bool isNumber)
    {
        var json = Encoding.UTF8.GetString(DecimalOf(scale).Decode(BytesOf(Repeat("a", sizeBytes)), new()));
        Assert.Equal(isNumber, char.IsAsciiDigit(json[0]));
    }

    [Theory]
    [InlineData("AVRO", "{'type':'record','name':'R','fields':[#]}", "{'name':'f#','type':'int'}", ",")]
    [InlineData("PROTOBUF", "message A {#}", "required bool f#=#;", "")]
    public void The_number_of_reported_conflicts_is_limited(string format, string template, string field, string separator)
    {
        Assert.Equal(20, WithFields(30).ConflictsReading(WithFields(0), new()).Count);

        Schema WithFields(int count)
        {
            var fields = Enumerable.Range(1, count).Select(number => field.Replace("#", $"{number}", StringComparison.Ordinal));
            return Quoted(format, template.Replace("#", string.Join(separator, fields), StringComparison.Ordinal));
        }
    }

    [Fact]
    public void References_count_towards_the_schema_length() =>
        AcceptsUpTo((1 << 20) - 2, length =>
            new SchemaSource("JSON", "{}", [new("r", "s", 1)]).Parse(_ => new("JSON", "{}".PadRight((int)length), []), new(), isNew: true)
        );

    private static Schema DecimalOf(int scale) =>
        Quoted("AVRO", $"{{'type':'bytes','logicalType':'decimal','precision':2000,'scale':{scale}}}");

    private static string Repeat(string part, long count) => string.Concat(Enumerable.Repeat(part, (int)count));

    private static void AcceptsUpTo(long limit, Action<long> action)
    {
        action(limit);
        Assert.ThrowsAny<SchemaException>(() => action(limit + 1));
    }
}

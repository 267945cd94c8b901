using LogCluster.SchemaFormats.Common;
using static LogCluster.SchemaFormats.Tests.FormatTests;

namespace LogCluster.SchemaFormats.Tests;

/// <summary>Compatibility of Protobuf numbers, and of JSON schemas with many branches. In a template, # is the branch number.</summary>
public sealed class SchemaEvolutionTests
{
    private const string Code = "{'const':'c#','title':'Code #'}";
    private const string Event = "{'type':'object','required':['kind'],'properties':{'kind':{'const':'c#'},'text':{'type':'string'}}}";

    [Theory]
    [InlineData("bool int32 uint32 int64 uint64")]
    [InlineData("sint32 sint64")]
    [InlineData("fixed32 sfixed32")]
    [InlineData("fixed64 sfixed64")]
    public void A_Protobuf_number_is_compatible_only_if_the_reader_holds_every_value(string sameEncoding)
    {
        foreach (var writer in sameEncoding.Split(' '))
        {
            foreach (var reader in sameEncoding.Split(' '))
            {
                var holds = RangeOf(reader).Min <= RangeOf(writer).Min && RangeOf(writer).Max <= RangeOf(reader).Max;
                Assert.True(holds == MessageWith(reader).ConflictsReading(MessageWith(writer), new()) is [], $"{writer} as {reader}");
            }
        }

        static Schema MessageWith(string type) => Quoted("PROTOBUF", $"message A {{ optional {type} a=1; }}");

        static (Int128 Min, Int128 Max) RangeOf(string type) =>
            type switch
            {
                "bool" => (0, 1),
                "uint32" or "fixed32" => (0, uint.MaxValue),
                "uint64" or "fixed64" => (0, ulong.MaxValue),
                "int32" or "sint32" or "sfixed32" => (int.MinValue, int.MaxValue),
                _ => (long.MinValue, long.MaxValue),
            };
    }

    [Theory]
    [InlineData("oneOf", Code)]
    [InlineData("anyOf", Code)]
    [InlineData("oneOf", Event)]
    public void The_cost_of_adding_a_branch_grows_linearly(string keyword, string branch)
    {
        var (small, large) = (new WorkBudget(), new WorkBudget());
        Assert.Empty(With(keyword, branch, 501).ConflictsReading(With(keyword, branch, 500), small));
        Assert.Empty(With(keyword, branch, 5_001).ConflictsReading(With(keyword, branch, 5_000), large));
        Assert.InRange(large.StepsSpent, small.StepsSpent, 12 * small.StepsSpent);
        Assert.NotEmpty(With(keyword, branch, 5_000).ConflictsReading(With(keyword, branch, 5_001), new()));
    }

    [Theory]
    [InlineData(Code, "", "'c7'", null)]
    [InlineData(Code, "", "'c99'", "matches 0 branches")]
    [InlineData(Code, ",{'enum':['x','c7']}", "'c7'", "matches 2 branches")]
    [InlineData(Code, ",{'type':'string'}", "'c7'", "matches 2 branches")]
    [InlineData(Code, ",{'type':'string'}", "'c99'", null)]
    [InlineData("{'const':#}", "", "7.0", null)]
    [InlineData(Event, "", "{'kind':'c7'}", null)]
    [InlineData(Event, "", "{'kind':'c7','text':1}", "matches 0 branches")]
    [InlineData(Event, ",{'properties':{'kind':{'const':'x'}}}", "{}", null)]
    [InlineData(Event, ",{'required':['kind'],'properties':{'kind':{'const':'x'}}}", "1", null)]
    [InlineData(Event, ",{'$ref':'#/oneOf/7'}", "{'kind':'c7'}", "matches 2 branches")]
    public void A_record_is_validated_against_every_branch_that_it_may_match(string branch, string more, string record, string? fault)
    {
        var failure = Record.Exception(() => With("oneOf", branch, 20, more).Validate(BytesOf(record), new()));
        if (fault is null)
            Assert.Null(failure);
        else
            Assert.Contains(fault, failure?.Message, StringComparison.Ordinal);
    }

    private static Schema With(string keyword, string branch, int count, string more = "")
    {
        var branches = Enumerable.Range(0, count).Select(number => branch.Replace("#", $"{number}", StringComparison.Ordinal));
        return Quoted("JSON", $"{{'{keyword}':[{string.Join(',', branches)}{more}]}}");
    }
}

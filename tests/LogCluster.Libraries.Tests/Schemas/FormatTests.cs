using System.Text;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaFormats.Protobuf;

namespace LogCluster.SchemaFormats.Tests;

/// <summary>The three formats by examples. A single quote in them stands for a double one.</summary>
public sealed class FormatTests
{
    private const string MapBeforeMessages =
        "syntax='proto3'; message M { map<string,int32> a=1; message N { string s=1; } message O { int32 q=1; } }";

    private const string WithOptions =
        "import 'google/protobuf/any.proto'; import 'google/protobuf/descriptor.proto';"
        + "message O { required int32 r=1; optional group G=4 { optional bool b=1; optional float f=2; }"
        + "oneof k { int32 a=2; google.protobuf.Any b=3; } }"
        + "extend google.protobuf.FileOptions { optional O o=5000; }";

    private const string Modern = "{'$schema':'https://json-schema.org/draft/2020-12/schema',";
    private const string Point = "{'type':'record','name':'a.P','fields':[{'name':'x','type':['null','int'],'default':null}]}";

    internal static Schema Parse(string format, string text) => new SchemaSource(format, text, []).Parse(_ => null, new(), isNew: true);

    [Fact]
    public void A_check_pays_for_long_names_large_documents_and_automata_but_not_for_output()
    {
        var patterns = Enumerable
            .Range(0, 200)
            .Select(number => $"{{'pattern':'x|{number}{string.Concat(Enumerable.Repeat("a{1000}", 9))}'}}");
        (string Schema, string Value)[] hostile =
        [
            ("{'items':{'not':{'required':['" + new string('a', 700_000) + "']}}}", $"[{string.Join(',', Enumerable.Repeat("{}", 100))}]"),
            ("{}", $"[{new string(' ', 5_000_000)}]"),
            ($"{{'allOf':[{string.Join(',', patterns)}]}}", "\"x\""),
        ];
        Assert.All(hostile, one =>
            Assert.Throws<WorkLimitException>(() => Quoted("JSON", one.Schema).Validate(Encoding.UTF8.GetBytes(one.Value), new()))
        );

        var workBudget = new WorkBudget();
        Quoted("AVRO", $"{{'type':'record','name':'R','fields':[{{'name':'{new string('a', 400)}','type':'null'}}]}}")
            .Validate(default, workBudget);
        Assert.InRange(workBudget.StepsSpent, 1, 100);
    }

    [Theory]
    [InlineData("PROTOBUF", MapBeforeMessages, "0400000a0178", "{'s':'x'}")]
    [InlineData("PROTOBUF", MapBeforeMessages, "0400020a0178", "{'s':'x'}")]
    [InlineData("PROTOBUF", MapBeforeMessages, "0400020807", "{'q':7}")]
    [InlineData("AVRO", "{'type':'bytes','logicalType':'decimal','precision':4,'scale':1}", "0f", "1.5")]
    public void The_payload_of_each_serializer_is_read(string format, string schema, string hex, string expected) =>
        Assert.Equal(
            expected,
            Encoding.UTF8.GetString(Quoted(format, schema).Decode(Convert.FromHexString(hex), new())).Replace('"', '\'')
        );

    [Theory]
    [InlineData("AVRO", Point, "{'x':-2}", "0203")]
    [InlineData("AVRO", "[{'type':'map','values':'int'}," + Point + "]", "{'a.P':{'x':1}}", "020202")]
    [InlineData("AVRO", "'bytes'", "'ab'", "6162")]
    [InlineData("AVRO", "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}", "-0.05", "FB")]
    [InlineData("AVRO", "{'type':'int','logicalType':'date'}", "'1970-01-03'", "04")]
    [InlineData("AVRO", "{'type':'long','logicalType':'timestamp-millis'}", "'1970-01-01T00:00:00.001Z'", "02")]
    [InlineData(
        "PROTOBUF",
        "syntax='proto3'; message A { bool paid=1; map<int32,string> m=2; }",
        "{'paid':false,'m':{'1':'a'}}",
        "0012050801120161"
    )]
    [InlineData(
        "PROTOBUF",
        "import 'google/type/interval.proto'; message A { optional google.type.Interval i=1; }",
        "{'i':{'end_time':'1970-01-01T00:00:01Z'}}",
        "000A0412020801"
    )]
    [InlineData(
        "PROTOBUF",
        "import 'confluent/meta.proto'; message A { optional group G=1 [(confluent.field_meta).tags='a'] {} }",
        "{'g':{}}",
        "000B0C"
    )]
    [InlineData(
        "PROTOBUF",
        "edition='2023'; message A { int32 a=1; int32 b=2 [features.field_presence=IMPLICIT]; }",
        "{'a':0,'b':0}",
        "000800"
    )]
    [InlineData("JSON", "{'pattern':'^(?!a)'}", "'b'", "226222")]
    public void JSON_and_bytes_become_each_other(string format, string schema, string json, string hex)
    {
        Assert.Equal(hex, Convert.ToHexString(Quoted(format, schema).Encode(BytesOf(json), new())));
        Assert.Equal(json, Encoding.UTF8.GetString(Quoted(format, schema).Decode(Convert.FromHexString(hex), new())).Replace('"', '\''));
    }

    [Fact]
    public void A_union_may_name_its_branch() => Assert.Equal([2, 2], Quoted("AVRO", Point).Encode(BytesOf("{'x':{'int':1}}"), new()));

    [Fact]
    public void A_payload_names_its_message_by_position()
    {
        var schema = Quoted("PROTOBUF", "message A {} message B { message C { optional int32 c=1; } }");
        Assert.Equal([4, 2, 0, 8, 7], schema.Encode(BytesOf("{'c':7}"), new(), "C"));
        Assert.Equal(BytesOf("{'c':7}"), schema.Decode(new byte[] { 4, 2, 0, 8, 7 }, new()));
    }

    [Theory]
    [InlineData("AVRO", Point, "{'x':1.5}", "$.x is 1.5")]
    [InlineData("AVRO", Point, "{'y':1}", "$.y is not a field")]
    [InlineData("AVRO", "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}", "0.001", "0.001")]
    [InlineData("PROTOBUF", "message A { required uint32 n=1; }", "{'n':-1}", "uint32 cannot hold")]
    [InlineData("PROTOBUF", "message A { required uint32 n=1; }", "{}", "missing")]
    [InlineData("JSON", Modern + "'allOf':[{'properties':{'a':{}}}],'unevaluatedProperties':false}", "{'a':1,'b':2}", "$.b is not allowed")]
    [InlineData(
        "JSON",
        Modern + "'prefixItems':[{}],'items':{'$ref':'#n'},'$defs':{'n':{'$anchor':'n','maximum':1}}}",
        "[5,5]",
        "$[1] is beyond"
    )]
    [InlineData("JSON", "{'pattern':'^(a+)+$'}", "'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!'", "does not match")]
    [InlineData("JSON", "{'pattern':'^(?!a)'}", "'a'", "does not match")]
    [InlineData("JSON", "{'$ref':'#'}", "1", "refers to itself")]
    public void A_wrong_value_is_explained(string format, string schema, string json, string reason) =>
        Refuses(reason, () => Quoted(format, schema).Encode(BytesOf(json), new()));

    [Theory]
    [InlineData("AVRO", "{'type':'record','name':'A','fields':[{'name':'x','type':'int','default':'a'}]}", "default")]
    [InlineData("AVRO", "['int','int']", "twice")]
    [InlineData("AVRO", "'Missing'", "not defined")]
    [InlineData("PROTOBUF", "message A {\n int32 a 1; }", "Line 2")]
    [InlineData("PROTOBUF", "message A { int32 a=1; int32 b=1; }", "twice")]
    [InlineData("PROTOBUF", "import '/etc/passwd';", "requires a reference")]
    [InlineData("PROTOBUF", "edition='2023'; enum E { A=1; }", "must be zero")]
    [InlineData("PROTOBUF", "edition='2023'; message A { optional int32 a=1; }", "field_presence")]
    [InlineData("PROTOBUF", WithOptions + "option (o)={r:1 a:1 b{}};", "oneof")]
    [InlineData("PROTOBUF", WithOptions + "option (o)={a:1};", "required field r")]
    [InlineData("PROTOBUF", "syntax='proto3'; message A { bool a=1; bool b=2 [json_name='a']; }", "same JSON name")]
    [InlineData("PROTOBUF", "edition='2023'; message A { bytes a=1 [features.utf8_validation=NONE]; }", "requires a string")]
    [InlineData("PROTOBUF", "QgSAtRgB", "option number 50000")]
    [InlineData("JSON", "{'$ref':'http://127.0.0.1:1/a'}", "Nothing is fetched")]
    [InlineData("JSON", "{'type':'record'}", "not a JSON Schema type")]
    [InlineData("XML", "<a/>", "unknown")]
    public void A_wrong_schema_is_explained(string format, string schema, string reason) => Refuses(reason, () => Quoted(format, schema));

    [Theory]
    [InlineData("AVRO", "{'type':'string','avro.java.string':'String'}", "'string'")]
    [InlineData("AVRO", "{'size':1,'name':'a.F','type':'fixed','b':1}", "{'type':'fixed','b':1,'name':'F','namespace':'a','size':1}")]
    [InlineData(
        "PROTOBUF",
        "package p; message A { optional A b=2; optional A a=1; }",
        "package p; message A { optional .p.A a=1; optional p.A b=2; }"
    )]
    [InlineData(
        "PROTOBUF",
        "message A { map<bool,A> m=1; }",
        "message A { repeated MEntry m=1; message MEntry { option map_entry=true; optional bool key=1; optional A value=2; } }"
    )]
    [InlineData("JSON", "{'type':'string','title':'a'}", "{ 'title':'a', 'type':'string' }")]
    public void Two_spellings_have_one_meaning(string format, string one, string other) =>
        Assert.Equal(Quoted(format, one).Meaning, Quoted(format, other).Meaning);

    [Theory]
    [InlineData("AVRO", Point, "{'type':'record','name':'P','fields':[{'name':'x','type':'long'}]}", "at P.x, the writer's null cannot")]
    [InlineData("PROTOBUF", "message A {} message B {}", "message A {}", "at B, the reader lacks")]
    [InlineData("PROTOBUF", "message A {}", "message A { required bool b=1; }", "at A.b, the reader requires")]
    [InlineData("JSON", "{}", "{'properties':{'a':{'type':'string'}}}", "only if the writer has \"additionalProperties\": false")]
    [InlineData("JSON", "{'additionalProperties':false}", "{'additionalProperties':false,'properties':{'a':{'type':'string'}}}", null)]
    [InlineData("JSON", "{'type':'integer'}", "{'oneOf':[{'type':'null'},{'type':'number'}]}", null)]
    [InlineData("JSON", "{'items':{'$ref':'#'},'maxItems':1}", "{'items':{'$ref':'#'},'maxItems':2}", null)]
    [InlineData(
        "JSON",
        "{'type':'object','required':['k'],'properties':{'k':{'const':1}}}",
        "{'oneOf':[{'properties':{'k':{'const':1}}},{'properties':{'k':{'const':2}}}]}",
        null
    )]
    public void A_conflict_names_its_place(string format, string writer, string reader, string? reason)
    {
        var conflicts = Quoted(format, reader).ConflictsReading(Quoted(format, writer), new());
        if (reason is null)
            Assert.Empty(conflicts);
        else
            Assert.Contains(reason, $"{Assert.Single(conflicts)}");
    }

    [Theory]
    [InlineData("AVRO", Point, "a.P", "{'type':'array','items':'a.P'}", "[{'x':'a'}]")]
    [InlineData(
        "PROTOBUF",
        "import 'p.proto'; message P { optional int32 x=1; }",
        "p.proto",
        "import 'p.proto'; message A { optional P p=1; }",
        "{'p':{'x':'a'}}"
    )]
    [InlineData(
        "JSON",
        "{'definitions':{'n':{'type':'integer'}}}",
        "p.json",
        "{'properties':{'x':{'$ref':'p.json#/definitions/n'}}}",
        "{'x':'a'}"
    )]
    public void A_reference_lends_its_types_even_in_a_circle(string format, string target, string name, string text, string json)
    {
        var source = new SchemaSource(format, text.Replace('\'', '"'), [new(name, "s", 1)]);
        var schema = source.Parse(_ => source with { Text = target.Replace('\'', '"') }, new(), isNew: true);
        Refuses("x ", () => schema.Encode(BytesOf(json), new()));
        Assert.NotEmpty(schema.Encode(BytesOf(json.Replace("'a'", "1")), new()));
    }

    [Theory]
    [InlineData("AVRO", "", "[", "depth")]
    [InlineData("JSON", "", "{'not':", "depth")]
    [InlineData("PROTOBUF", "", "message A {", "too deeply")]
    [InlineData("PROTOBUF", "option ", "a.", "too deeply")]
    [InlineData("PROTOBUF", "option a = ", "{a", "too deeply")]
    [InlineData("PROTOBUF", "", "// twenty-five characters", "more than")]
    public void A_deep_or_huge_schema_is_refused(string format, string start, string part, string reason) =>
        Refuses(reason, () => Quoted(format, start + string.Concat(Enumerable.Repeat(part, 50_000))));

    [Fact]
    public void Small_inputs_with_endless_work_are_refused()
    {
        Refuses("too much work", () =>
            Quoted("AVRO", "{'type':'array','items':'null'}").Decode(Convert.FromHexString("FEFFFFFFFF0F"), new())
        );
        Refuses("too deeply", () =>
            Quoted("AVRO", "{'type':'record','name':'A','fields':[{'name':'a','type':'A'}]}").Decode(default, new())
        );
        Refuses("too deeply", () => Quoted("PROTOBUF", "message A {}").Decode((byte[])[0, .. Enumerable.Repeat((byte)11, 50_000)], new()));
        var doubling = string.Concat(
            Enumerable.Range(0, 60).Select(n => $"'{n}':{{'anyOf':[{{'$ref':'#/{n + 1}'}},{{'$ref':'#/{n + 1}'}}]}},")
        );
        var schema = Quoted("JSON", $"{{{doubling}'60':{{}},'$ref':'#/0'}}");
        Refuses("too much work", () => schema.Validate(BytesOf("1"), new(1_000_000)));
        Refuses("too much work", () => Quoted("JSON", "{'minimum':1}").ConflictsReading(schema, new()));
    }

    [Theory]
    [InlineData("'$defs':{'a':{'properties':{'a':{}}}},'$ref':'#/$defs/a','unevaluatedProperties':false}", "{'a':1}", "{'b':1}")]
    [InlineData("'oneOf':[{'pattern':'^(?!x)'},{'pattern':'^x1'}]}", "'x1'", "'x2'")]
    [InlineData(@"'pattern':'^\\s[a\\s][^]$'}", @"'\u00a0\u2003\n'", "'aaa'")]
    [InlineData("'type':'string','oneOf':[{'pattern':'('},{}],'not':{'pattern':'('},'if':{'pattern':'('},'then':false}", "'a'", "1")]
    [InlineData("'contains':{'pattern':'('},'maxContains':1}", "['a','b']", "[]")]
    [InlineData(
        "'$ref':'list','$defs':{'mine':{'$dynamicAnchor':'T','type':'null'},"
            + "'list':{'$id':'list','items':{'$dynamicRef':'#T'},'$defs':{'none':{'$dynamicAnchor':'T','not':{}}}}}}",
        "[null]",
        "[1]"
    )]
    public void Valid_JSON_is_accepted(string keywords, string valid, string invalid)
    {
        var schema = Quoted("JSON", Modern + keywords);
        schema.Validate(BytesOf(valid), new());
        Assert.Throws<SchemaException>(() => schema.Validate(BytesOf(invalid), new()));
    }

    [Fact]
    public void A_record_costs_the_same_at_each_position_of_a_batch()
    {
        var (schema, first) = (Quoted("JSON", "{'pattern':'^a+$'}"), new WorkBudget());
        schema.Validate(BytesOf("'aaa'"), first);
        var second = first.Next(WorkBudget.RequestSteps);
        schema.Validate(BytesOf("'aaa'"), second);
        Assert.Equal(first.StepsSpent, second.StepsSpent);
    }

    [Fact]
    public void Protobuf_validation_costs_nothing_for_absent_fields()
    {
        var schema = Quoted(
            "PROTOBUF",
            $"syntax='proto3'; message A {{ {string.Concat(Enumerable.Range(1, 500).Select(n => $"string f{n}={n};"))} }}"
        );
        schema.Validate(new byte[] { 0, 10, 1, 65 }, new(100));
        Refuses("UTF-8", () => schema.Validate(new byte[] { 0, 10, 1, 255 }, new()));
    }

    [Theory]
    [InlineData("message A { optional int32 a=1 [(confluent.field_meta)={params:[{key:'connect.type',value:'int16'}]}]; }", "int16")]
    [InlineData("message A { optional int32 a=1 [(confluent.field_meta).tags=['first','second']]; }", "second")]
    [InlineData("message A { optional int32 a=1 [(confluent.field_meta)={rules:[{name:'positive'}]}]; }", "positive")]
    [InlineData("import 'confluent/type/variant.proto'; message A { optional confluent.type.Variant a=1; }", "Variant")]
    [InlineData("message A { extensions 1, 5 to 9 [verification=UNVERIFIED]; }", "5 to 9 [verification = UNVERIFIED]")]
    [InlineData(WithOptions + "option (o)={r:1 b<[type.googleapis.com/O]{r:7}>};", "com/O\", value: \"\\010\\007")]
    [InlineData("option (google.protobuf.FileOptions.deprecated)=true;", "deprecated = true")]
    [InlineData(WithOptions + "option (o)={r:1 G{b:t f:INF}};", "b: true, f: inf")]
    [InlineData("import weak 'google/type/localized_text.proto';", "import weak")]
    [InlineData("import 'confluent/types/decimal.proto'; message A { optional confluent.type.Decimal a=1; }", "Decimal")]
    public void Options_and_imports_survive_a_descriptor_and_normalization(string text, string part) =>
        Assert.Contains(part, Parse("PROTOBUF", ((ProtobufSchema)Quoted("PROTOBUF", text)).Serialized).NormalText);

    [Theory]
    [InlineData("cpp", "string_type", "VIEW")]
    [InlineData("java", "utf8_validation", "VERIFY")]
    [InlineData("go", "api_level", "API_OPAQUE")]
    public void The_features_of_a_language_need_no_reference(string language, string feature, string value)
    {
        var start = $"edition='2023'; import 'google/protobuf/{language}_features.proto'; option features.(pb.{language}).{feature}=";
        Options_and_imports_survive_a_descriptor_and_normalization($"{start}{value};", value);
        Assert.Throws<SchemaException>(() => Quoted("PROTOBUF", $"{start}OTHER;"));
    }

    [Theory]
    [InlineData("{'type':'fixed','name':'F','size':4}")]
    [InlineData("{'type':'enum','name':'E','symbols':['A']}")]
    public void An_Avro_default_that_Java_accepts_is_accepted(string type) =>
        Assert.Contains(
            "default",
            Quoted("AVRO", $"{{'type':'record','name':'R','fields':[{{'name':'x','type':{type},'default':''}}]}}").Text
        );

    [Fact]
    public void A_stored_file_keeps_options_without_a_definition() =>
        Assert.Contains(
            "(a).b = { c: 1 }",
            new SchemaSource("PROTOBUF", "option (a).b={c:1};", []).Parse(_ => null, new(), isNew: false).NormalText
        );

    [Fact]
    public void A_file_with_only_a_public_import_has_its_messages()
    {
        var schema = Quoted("PROTOBUF", "import public 'google/type/date.proto';");
        Assert.Equal([0, 8, 7], schema.Encode(BytesOf("{'year':7}"), new()));
        schema.Validate(new byte[] { 0, 8, 7 }, new());
    }

    [Fact]
    public void The_number_of_references_is_limited() => Refuses("more than 200", () =>
        {
            Chain(1).Parse(reference => Chain(reference.Version + 1), new(), isNew: true);

            static SchemaSource Chain(int version) => new("JSON", "{}", [new("next", "s", version)]);
        });

    internal static Schema Quoted(string format, string text) => Parse(format, text.Replace('\'', '"'));

    internal static byte[] BytesOf(string json) => Encoding.UTF8.GetBytes(json.Replace('\'', '"'));

    private static void Refuses(string reason, Action work) => Assert.Contains(reason, Assert.ThrowsAny<SchemaException>(work).Message);
}

using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>Calls the registry of a simulated node. In all texts a single quote stands for a double one.</summary>
internal static class RegistryCalls
{
    public static readonly (string, string) On = ("schema.registry.listener", ":8081");

    public static void Run(Func<TestConnection, Task> scenario, params (string, string)[] config)
    {
        using var node = new TestBroker([On, .. config]);
        node.Run(scenario);
    }

    public static string Body(string schema, string more = "") => $"{{'schema':'{schema.Replace("'", "\\'")}'{more}}}";

    /// <summary>A record of Avro with a field for each letter. A capital has a default.</summary>
    public static string RecordOf(string fields) => $"{{'type':'record','name':'R','fields':[{string.Join(',', fields.Select(FieldOf))}]}}";

    public static async Task<string> AskAsync(this TestConnection connection, string call, string body = "")
    {
        var line = call.Split(' ', 2);
        var request = new HttpCall
        {
            Method = line[0],
            Target = line[1],
            Body = Encoding.UTF8.GetBytes(body.Replace('\'', '"')),
        };
        var row = request.Method == "DELETE" ? RpcCalls.DeleteFromRegistry : RpcCalls.CallRegistry;
        var (status, json) = (await new TestRpc(connection).CallAsync(row, request)).ToRegistryReply();
        var text = Encoding.UTF8.GetString(json.Span);
        Assert.StartsWith(status is 0 or 200 ? "" : $"{{\"error_code\":{status}", text);
        return text.Replace('"', '\'');
    }

    public static async Task ExpectAsync(this TestConnection connection, string part, string call, string body = "")
    {
        var reply = await connection.AskAsync(call, body);
        Assert.True(reply.Contains(part), $"{call} gave {reply}, without {part}");
    }

    public static Task RefusesAsync(this TestConnection connection, int code, string call, string body = "") =>
        connection.ExpectAsync($"'error_code':{code},", call, body);

    public static async Task<JsonNode> RegisterAsync(
        this TestConnection connection,
        int id,
        string subject,
        string schema,
        string more = ""
    )
    {
        var reply = await connection.AskAsync($"POST /subjects/{subject}/versions", Body(schema, more));
        Assert.True(reply.Contains($"'id':{id},"), reply);
        return JsonNode.Parse(reply.Replace('\'', '"'))!;
    }

    /// <summary>Creates the topic as another registry does.</summary>
    public static async Task SeedAsync(this TestConnection connection, params (string Key, string? Value)[] records)
    {
        var id = await connection.CreateTopicAsync(RegistryCall.Topic, 1, ("cleanup.policy", "compact"));
        foreach (var (key, value) in records)
        {
            var batch = Batches.Keyed(Batches.FirstTimestampMs, key.Replace('\'', '"'), value?.Replace('\'', '"'));
            Assert.Equal(
                Core.ErrorCode.None,
                (await connection.CallAsync(Requests.Produce(13, RegistryCall.Topic, id, batch), 13)).Only().ErrorCode
            );
        }
    }

    public static (string, string?) Stored(string subject, int version, int id, string schema, string more = "") =>
        ($"{{'keytype':'SCHEMA','subject':'{subject}','version':{version},'magic':1}}", Body(schema, $",'id':{id}{more}"));

    private static string FieldOf(char name) =>
        $"{{'name':'{char.ToLowerInvariant(name)}','type':'int'{(char.IsUpper(name) ? ",'default':0" : "")}}}";
}

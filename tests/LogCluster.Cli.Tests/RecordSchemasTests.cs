using System.Text.Json.Nodes;
using LogCluster.Admin.Registry;
using LogCluster.Rules;
using LogCluster.SchemaFormats;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Cli.Tests;

/// <summary>The limits that protect logctl and the console while they decode the records of a hostile topic.</summary>
public sealed class RecordSchemasTests
{
    private readonly FakeTimeProvider _time = new();
    private int _requestCount;

    [Fact]
    public async Task Lookups_pause_for_thirty_seconds_after_a_thousand_unknown_ids()
    {
        var schemas = Serving(null);
        for (var id = 1; id <= 1_100; id++)
            await DecodesAsync(schemas, id);
        Assert.Equal(1_001, _requestCount);
        _time.Advance(TimeSpan.FromSeconds(31));
        await DecodesAsync(schemas, 1);
        Assert.Equal(1_002, _requestCount);
    }

    [Fact]
    public async Task The_schema_cache_is_limited()
    {
        var schemas = Serving("\"null\"".PadRight(500_000));
        foreach (var id in new[] { 1, 2, 1, 2, 3, 4, 1 })
            Assert.True(await DecodesAsync(schemas, id));
        Assert.Equal(5, _requestCount);
    }

    [Fact]
    public async Task A_small_record_cannot_expand_to_a_hundred_thousand_items()
    {
        var schemas = Serving("""{"type":"array","items":"null"}""");
        Assert.True(await DecodesAsync(schemas, 1, 0x80, 0x10, 0));
        Assert.False(await DecodesAsync(schemas, 1, 0x80, 0x80, 0x10, 0));
    }

    private static async Task<bool> DecodesAsync(RecordSchemas schemas, int id, params byte[] payload) =>
        await schemas.DecodeAsync(new(new("t", 0), 0, 0, 0, default, Key: null, SchemaTag.Prefix(id, payload), []))
            is { ValueContent.Json: not null };

    private RecordSchemas Serving(string? schema)
    {
        var reply = schema is null
            ? RegistryReply.Failure(RegistryError.NotFound, "Not found")
            : RegistryReply.Of(new JsonObject { ["schema"] = schema });
        var registry = new RegistryClient(_ =>
        {
            _requestCount++;
            return Task.FromResult(reply);
        });
        return new(registry, _time);
    }
}

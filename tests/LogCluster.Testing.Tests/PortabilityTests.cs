using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using LogCluster.Records;
using LogCluster.Records.Compression;
using LogCluster.Storage.Disk;

namespace LogCluster.Testing.Tests;

/// <summary>
/// In this test program, every native call of our assemblies fails. So all its tests show that a test cluster needs none. They also
/// run in Swedish, which has its own minus sign and a decimal comma.
/// </summary>
public sealed class PortabilityTests
{
    [ModuleInitializer]
    internal static void RefuseNativeCalls()
    {
        foreach (var file in Directory.GetFiles(AppContext.BaseDirectory, "LogCluster.*.dll"))
            NativeLibrary.SetDllImportResolver(Assembly.LoadFrom(file), (name, _, _) => throw new DllNotFoundException(name));
    }

    [ModuleInitializer]
    internal static void SpeakSwedish() => CultureInfo.DefaultThreadCurrentCulture = new("sv-SE");

    [Theory]
    [InlineData("fi-FI")]
    [InlineData("he-IL")]
    [InlineData("tr-TR")]
    [InlineData("ar-SA")]
    public async Task A_cluster_runs_in_any_culture_and_leaves_it_to_the_test(string culture)
    {
        CultureInfo.CurrentCulture = new(culture);
        await using var kafka = await TestCluster.StartAsync(new() { UseTls = true, Users = { ["ida"] = "secret" } });
        await kafka.CreateTopicAsync("t", config: new() { ["retention.ms"] = "-1", ["min.cleanable.dirty.ratio"] = "0.25" });
        await kafka.Nodes[0].RestartAsync();
        await kafka.WaitForLeaderAsync("t");
        Assert.Equal(culture, CultureInfo.CurrentCulture.Name);
        // The package does not depend on it, so that it cannot change the version that an application has.
        Assert.DoesNotContain(AppDomain.CurrentDomain.GetAssemblies(), loaded =>
            loaded.FullName!.StartsWith("Microsoft.IdentityModel", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void Native_calls_fail_here()
    {
        Assert.Throws<DllNotFoundException>(() => PosixDisk.Instance.FlushDirectory("/"));
        using var lz4 = Decompressor.Rent(CompressionCodec.Lz4);
        using var gzip = Decompressor.Rent(CompressionCodec.Gzip);
        Assert.All([lz4, gzip], codec => Assert.Equal("ManagedDecompressor", codec.GetType().Name));
    }

    [Theory]
    [InlineData(CompressionType.Gzip, "lz4")]
    [InlineData(CompressionType.Lz4, "gzip")]
    [InlineData(CompressionType.Lz4, "producer")]
    [InlineData(CompressionType.Snappy, "zstd")]
    [InlineData(CompressionType.Zstd, "snappy")]
    public async Task The_node_reads_and_writes_every_codec(CompressionType sent, string stored)
    {
        await using var kafka = await TestCluster.StartAsync();
        await kafka.CreateTopicAsync("t", config: new() { ["compression.type"] = stored });
        var values = Clients.Values(3_000);
        using var producer = kafka.Producer(config => config.CompressionType = sent);
        await producer.SendAsync("t", values);
        using var consumer = kafka.Consumer("t");
        Assert.Equal(values, consumer.Take(values.Count));
    }

    [Theory]
    [InlineData(CompressionCodec.Gzip)]
    [InlineData(CompressionCodec.Lz4)]
    public void No_stream_is_stored_as_it_came(CompressionCodec codec)
    {
        using var stream = new ByteBuffer();
        using var compressor = Compressor.Rent(codec);
        compressor.Begin(level: null);
        compressor.Write("one two three, one two three, one two three"u8, stream);
        compressor.End(stream);
        for (var length = 0; length <= stream.Length; length++)
        {
            using var decompressor = Decompressor.Rent(codec);
            var status = decompressor.Read(stream.Written[..length], new byte[100], out _, out _);
            Assert.False(status == DecompressStatus.Ended && decompressor.IsPortable);
        }
    }
}

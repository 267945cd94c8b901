using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Tests;

public sealed class HeaderTests
{
    [Theory]
    [InlineData(ApiKey.SaslHandshake, 1)]
    [InlineData(ApiKey.Fetch, 11)]
    [InlineData(ApiKey.Fetch, 12)]
    [InlineData(ApiKey.ApiVersions, 4)]
    public void A_request_header_determines_its_own_version(ApiKey key, short version)
    {
        using var writer = new WireWriter();
        RequestHeader.Write(writer, key, version, 42, "client");
        var reader = new WireReader(writer.WrittenMemory);
        var header = RequestHeader.Read(ref reader);
        reader.ExpectEnd();
        Assert.Equal(WireError.None, reader.Error);
        Assert.Equal(
            ((short)key, version, 42, "client"),
            (header.RequestApiKey, header.RequestApiVersion, header.CorrelationId, header.ClientId)
        );
    }

    [Fact]
    public void A_request_of_an_unknown_API_is_refused()
    {
        var reader = new WireReader(new byte[] { 0x7f, 0xff, 0, 0, 0, 0, 0, 1, 0xff, 0xff });
        RequestHeader.Read(ref reader);
        Assert.Equal(WireError.UnsupportedVersion, reader.Error);
    }

    [Fact]
    public void The_header_of_an_unsupported_version_is_read()
    {
        using var writer = new WireWriter();
        RequestHeader.Write(writer, ApiKey.ApiVersions, 99, 7, null);
        var reader = new WireReader(writer.WrittenMemory);
        var header = RequestHeader.Read(ref reader);
        Assert.False(reader.Failed);
        Assert.Equal(99, header.RequestApiVersion);
        Assert.False(ApiVersions.Get(ApiKey.ApiVersions).Supports(99));
    }

    [Fact]
    public void The_response_header_of_ApiVersions_has_no_tags()
    {
        using var writer = new WireWriter();
        ResponseHeader.Write(writer, ApiKey.ApiVersions, 4, 1);
        Assert.Equal(4, writer.Position);
        ResponseHeader.Write(writer, ApiKey.Fetch, 12, 1);
        Assert.Equal(9, writer.Position);
    }

    [Fact]
    public void An_unstable_version_is_neither_supported_nor_announced()
    {
        var api = ApiVersions.Get(ApiKey.InitProducerId);
        Assert.Equal((6, 5), (api.HighestVersion, api.HighestStableVersion));
        Assert.False(api.Supports(6));
        Assert.Equal(
            5,
            ApiVersions.Advertised(ApiListeners.Broker).Find(entry => entry.ApiKey == (short)ApiKey.InitProducerId)!.MaxVersion
        );
    }

    [Fact]
    public void Produce_is_announced_from_version_0_but_supported_from_3()
    {
        var entry = ApiVersions.Advertised(ApiListeners.Broker).Find(candidate => candidate.ApiKey == (short)ApiKey.Produce)!;
        Assert.Equal((0, 13), (entry.MinVersion, entry.MaxVersion));
        Assert.False(ApiVersions.Get(ApiKey.Produce).Supports(2));
        Assert.DoesNotContain(ApiVersions.Advertised(ApiListeners.Controller), candidate => candidate.ApiKey == (short)ApiKey.Produce);
    }
}

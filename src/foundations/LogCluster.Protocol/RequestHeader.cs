using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

public sealed partial class RequestHeader
{
    /// <summary>
    /// Reads a request header, deriving the header version from the API key and request version. Fails for an unknown API key, but accepts
    /// an unsupported request version.
    /// </summary>
    public static RequestHeader Read(ref WireReader reader)
    {
        var ahead = reader;
        var api = ApiVersions.Find(ahead.ReadInt16());
        var version = ahead.ReadInt16();
        if (api is null && !ahead.Failed)
            reader.Fail(WireError.UnsupportedVersion);
        return Read(ref reader, api?.RequestHeaderVersion(version) ?? LowestVersion);
    }

    /// <summary>Writes the header of a request in its matching version, without allocating an object.</summary>
    public static void Write(WireWriter writer, ApiKey key, short version, int correlationId, string? clientId)
    {
        writer.WriteInt16((short)key);
        writer.WriteInt16(version);
        writer.WriteInt32(correlationId);
        writer.WriteNullableString(clientId);
        if (ApiVersions.Get(key).RequestHeaderVersion(version) >= 2)
            TaggedFields.Write(writer, null);
    }
}

public sealed partial class ResponseHeader
{
    /// <summary>Reads the header of the response to a request with this version.</summary>
    public static ResponseHeader Read(ref WireReader reader, ApiKey key, short version) =>
        Read(ref reader, ApiVersions.Get(key).ResponseHeaderVersion(version));

    /// <summary>Writes the header of a response in its matching version, without allocating an object.</summary>
    public static void Write(WireWriter writer, ApiKey key, short version, int correlationId)
    {
        writer.WriteInt32(correlationId);
        if (ApiVersions.Get(key).ResponseHeaderVersion(version) >= 1)
            TaggedFields.Write(writer, null);
    }
}

namespace LogCluster.Storage.Objects;

/// <summary>A place for objects: a bucket of S3, or a directory. Immutable.</summary>
/// <param name="KeyPrefix">Begins the key of each object.</param>
public sealed record BucketAddress(S3Address? S3, string? Directory, string KeyPrefix)
{
    /// <summary>Reads s3://BUCKET/PREFIX with its options, or a path. Throws <see cref="FormatException"/> with one sentence.</summary>
    /// <param name="name">That sentence calls the text so.</param>
    public static BucketAddress Parse(string text, string name)
    {
        if (!text.Contains("://", StringComparison.Ordinal))
            return new(S3: null, text, "");
        if (!Uri.TryCreate(text, UriKind.Absolute, out var url) || url is not ({ Scheme: "s3", Host.Length: > 0 } or { Scheme: "file" }))
            throw new FormatException($"{name} must be s3://BUCKET/PREFIX, or a directory.");
        if (url.IsFile)
            return new(S3: null, url.LocalPath, "");
        // A secret key may have a slash, and would then pass for a part of the prefix.
        if (text.Contains('@', StringComparison.Ordinal))
            throw new FormatException($"{name} must not contain credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.");
        var (endpoint, region) = ((Uri?)null, (string?)null);
        foreach (var option in url.Query.TrimStart('?').Split('&', StringSplitOptions.RemoveEmptyEntries))
        {
            switch (option.Split('=', 2))
            {
                case ["endpoint", var value]:
                    endpoint = EndpointOf(Uri.UnescapeDataString(value), $"The endpoint in {name}");
                    break;
                case ["region", var value]:
                    region = value;
                    break;
                default:
                    throw new FormatException($"{name} accepts only the options endpoint and region.");
            }
        }

        var prefix = Uri.UnescapeDataString(url.AbsolutePath).Trim('/');
        return new(new(url.Host, endpoint, region, UsesPathStyle: endpoint is not null), Directory: null, prefix is "" ? "" : prefix + '/');
    }

    /// <summary>Reads the address of a store. Throws <see cref="FormatException"/>.</summary>
    public static Uri EndpointOf(string text, string name) =>
        Uri.TryCreate(text, UriKind.Absolute, out var url) && url is { Scheme: "http" or "https", UserInfo: "" }
            ? url
            : throw new FormatException($"{name} must be http://HOST:PORT or https://HOST:PORT.");

    /// <summary>The address, without credentials.</summary>
    public override string ToString() => $"{S3?.ToString() ?? Directory}/{KeyPrefix}".TrimEnd('/');
}

namespace LogCluster.Storage.Objects;

/// <summary>The location of an object store: an S3 bucket or a directory. Immutable.</summary>
/// <param name="KeyPrefix">The prefix of every object key.</param>
public sealed record BucketAddress(S3Address? S3, string? Directory, string KeyPrefix)
{
    /// <summary>
    /// Parses <c>s3://BUCKET/PREFIX</c> with its options, or a directory path. Throws <see cref="FormatException"/> with a one-sentence
    /// message.
    /// </summary>
    /// <param name="name">The name of the value in error messages.</param>
    public static BucketAddress Parse(string text, string name)
    {
        if (!text.Contains("://", StringComparison.Ordinal))
            return new(S3: null, text, "");
        if (!Uri.TryCreate(text, UriKind.Absolute, out var url) || url is not ({ Scheme: "s3", Host.Length: > 0 } or { Scheme: "file" }))
            throw new FormatException($"{name} must be s3://BUCKET/PREFIX, or a directory.");
        if (url.IsFile)
            return new(S3: null, url.LocalPath, "");
        // A secret key may contain a slash, and would then be parsed as part of the prefix.
        if (text.Contains('@', StringComparison.Ordinal))
            throw new FormatException($"{name} must not contain credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.");
        var (endpoint, region, usesPathStyle) = ((Uri?)null, (string?)null, (bool?)null);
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
                case ["addressing", "path" or "virtual"] and [_, var value]:
                    usesPathStyle = value == "path";
                    break;
                default:
                    throw new FormatException($"{name} accepts only the options endpoint, region, and addressing=virtual or path.");
            }
        }

        var prefix = Uri.UnescapeDataString(url.AbsolutePath).Trim('/');
        return new(new(url.Host, endpoint, region, usesPathStyle), Directory: null, prefix is "" ? "" : prefix + '/');
    }

    /// <summary>Parses an object store's HTTP or HTTPS endpoint. Throws <see cref="FormatException"/>.</summary>
    public static Uri EndpointOf(string text, string name) =>
        Uri.TryCreate(text, UriKind.Absolute, out var url) && url is { Scheme: "http" or "https", UserInfo: "" }
            ? url
            : throw new FormatException($"{name} must be http://HOST:PORT or https://HOST:PORT.");

    /// <summary>The address, without credentials.</summary>
    public override string ToString() => $"{S3?.ToString() ?? Directory}/{KeyPrefix}".TrimEnd('/');
}

namespace LogCluster.Storage.Objects;

/// <summary>The location of an object store: an S3 bucket, an Azure container or a directory. Immutable.</summary>
/// <param name="KeyPrefix">The prefix of every object key.</param>
public sealed record BucketAddress(CloudAddress? Cloud, string? Directory, string KeyPrefix)
{
    /// <summary>The accepted forms of an address, for help texts and errors.</summary>
    public const string Forms = "s3://BUCKET/PREFIX, azure://ACCOUNT/CONTAINER/PREFIX, or a directory";

    /// <summary>Parses one of the <see cref="Forms"/>. Throws <see cref="FormatException"/>, which never quotes the text.</summary>
    /// <param name="name">The name of the value in error messages.</param>
    public static BucketAddress Parse(string text, string name)
    {
        if (!text.Contains("://", StringComparison.Ordinal))
            return new(Cloud: null, text, "");
        return (Uri.TryCreate(text, UriKind.Absolute, out var url) ? url : null) switch
        {
            { Scheme: "file" } file => new(Cloud: null, file.LocalPath, ""),
            { Scheme: "s3", Host.Length: > 0 } bucket => ParseS3(bucket, name),
            { Scheme: "azure" } container => ParseAzure(container, name),
            _ => throw new FormatException($"{name} must be {Forms}."),
        };
    }

    private static BucketAddress ParseS3(Uri url, string name)
    {
        // A secret key may contain a slash, and would then be parsed as part of the prefix.
        if (url.OriginalString.Contains('@', StringComparison.Ordinal))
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

        return new(new S3Address(url.Host, endpoint, region, usesPathStyle), Directory: null, PrefixOf(url.AbsolutePath));
    }

    private static BucketAddress ParseAzure(Uri url, string name)
    {
        if (url.OriginalString.AsSpan().ContainsAny("@?#"))
        {
            throw new FormatException(
                $"{name} must not contain credentials or options. "
                    + "Set AZURE_STORAGE_CONNECTION_STRING, AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_SERVICE_ENDPOINT."
            );
        }

        // The account becomes part of a host name, so these checks also keep requests within Azure's domain.
        if (!url.IsDefaultPort || url.Host.Length is < 3 or > 24 || !url.Host.All(char.IsAsciiLetterOrDigit))
            throw new FormatException($"{name} must be azure://ACCOUNT/CONTAINER/PREFIX. An account name has 3 to 24 letters and digits.");
        var container = url.AbsolutePath.Split('/').ElementAtOrDefault(1) ?? "";
        if (container.Length is < 3 or > 63 || !container.All(c => c is (>= 'a' and <= 'z') or (>= '0' and <= '9') or '-'))
        {
            throw new FormatException(
                $"{name} must be azure://ACCOUNT/CONTAINER/PREFIX. A container name has 3 to 63 lowercase letters, digits and hyphens."
            );
        }

        return new(new AzureAddress(url.Host, container), Directory: null, PrefixOf(url.AbsolutePath[(1 + container.Length)..]));
    }

    private static string PrefixOf(string path) => Uri.UnescapeDataString(path).Trim('/') is { Length: > 0 } prefix ? prefix + '/' : "";

    /// <summary>Parses an object store's HTTP or HTTPS endpoint. Throws <see cref="FormatException"/>.</summary>
    public static Uri EndpointOf(string text, string name) =>
        Uri.TryCreate(text, UriKind.Absolute, out var url) && url is { Scheme: "http" or "https", UserInfo: "" }
            ? url
            : throw new FormatException($"{name} must be http://HOST:PORT or https://HOST:PORT.");

    /// <summary>The address, without credentials.</summary>
    public override string ToString() => $"{Cloud?.ToString() ?? Directory}/{KeyPrefix}".TrimEnd('/');
}

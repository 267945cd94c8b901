using Azure;
using Azure.Core;
using Azure.Identity;
using Azure.Storage.Blobs;
using LogCluster.Storage.Objects;

namespace LogCluster.CloudStores;

/// <summary>
/// Creates the client of an Azure container from environment variables, which have the same names as in the Azure CLI and AKS. Exactly one
/// source of credentials applies, so a wrong secret never falls back to the identity of the machine.
/// </summary>
internal sealed class AzureConnector(AzureAddress location, Func<string, string?> environment)
{
    private const string ConnectionStringVariable = "AZURE_STORAGE_CONNECTION_STRING";
    private const string EndpointVariable = "AZURE_STORAGE_SERVICE_ENDPOINT";

    /// <summary>Creates the client, without a request. Throws <see cref="IOException"/> if a variable is invalid.</summary>
    public BlobContainerClient Connect()
    {
        // A new API version reaches Azure's regions, and its emulator, some time after the SDK.
        var options = new BlobClientOptions(BlobClientOptions.ServiceVersion.V2025_01_05)
        {
            RetryPolicy = new AzureRetryPolicy(),
            Diagnostics = { IsLoggingEnabled = false, IsDistributedTracingEnabled = false },
        };
        var connectionString = Variable(ConnectionStringVariable);
        var variable = connectionString is null ? EndpointVariable : ConnectionStringVariable;
        BlobServiceClient service;
        try
        {
            service = connectionString is null ? ConnectToEndpoint(options) : new(connectionString, options);
        }
        catch (Exception e) when (e is FormatException or ArgumentException)
        {
            var form = connectionString is null ? "an HTTPS URL, and the identity variables must be complete" : "a connection string";
#pragma warning disable MA0054 // The SDK's message may quote a secret.
            throw new IOException($"{location} cannot be used: {variable} must be {form}");
#pragma warning restore MA0054
        }

        // A custom domain has no account name.
        if (service.AccountName is { Length: > 0 } account && account != location.Account)
            throw new IOException($"{location} cannot be used: {variable} names the account {account}");
        return service.GetBlobContainerClient(location.Container);
    }

    private BlobServiceClient ConnectToEndpoint(BlobClientOptions options)
    {
        var endpoint = new Uri(Variable(EndpointVariable) ?? $"https://{location.Account}.blob.core.windows.net");
        return Variable("AZURE_STORAGE_SAS_TOKEN") is { } signature
            ? new(endpoint, new AzureSasCredential(signature), options)
            : new(endpoint, CreateIdentity(), options);
    }

    private TokenCredential CreateIdentity()
    {
        var clientId = Variable("AZURE_CLIENT_ID");
        if (Variable("AZURE_FEDERATED_TOKEN_FILE") is null)
            return new ManagedIdentityCredential(
                clientId is null ? ManagedIdentityId.SystemAssigned : ManagedIdentityId.FromUserAssignedClientId(clientId)
            );

        // Discovery would ask the public cloud to validate AZURE_AUTHORITY_HOST, which a private network may block.
        return new WorkloadIdentityCredential(new() { DisableInstanceDiscovery = true });
    }

    /// <remarks>A Secret that was created from a file often ends with a line break.</remarks>
    private string? Variable(string name) => environment(name)?.Trim() is { Length: > 0 } value ? value : null;
}

# The development container. The build context is the directory tools.
ARG BASE=docker.io/library/debian:12
ARG MICROMAMBA=docker.io/mambaorg/micromamba:2

FROM $MICROMAMBA AS micromamba

# tools/container builds this stage.
FROM $BASE AS commands
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY setup compiler /usr/local/lib/sotto/
RUN apt-get update \
    && apt-get install -y -qq --no-install-recommends ca-certificates git tini \
    && /usr/local/lib/sotto/setup check \
    && apt-get clean && micromamba clean --all --yes --quiet
ARG PACKAGE_SET=check
ARG USER_ID=1000
ARG GROUP_ID=1000
# After `sudo tools/check`, the build cache is mounted below /root.
RUN /usr/local/lib/sotto/setup "$PACKAGE_SET" && apt-get clean \
    && groupadd --non-unique --gid "$GROUP_ID" developer \
    && useradd --non-unique --uid "$USER_ID" --gid "$GROUP_ID" --no-log-init --create-home \
        --shell /bin/bash developer \
    && chmod 755 /root

FROM commands AS editor
RUN apt-get update \
    && apt-get install -y --no-install-recommends clangd-22 sudo \
    && ln -s /usr/bin/clangd-22 /usr/local/bin/clangd \
    && echo 'developer ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/developer

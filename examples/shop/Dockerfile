FROM node:22-slim
WORKDIR /shop
COPY package.json package-lock.json ./
RUN npm ci --no-audit --no-fund
COPY *.js page.html ./
USER nobody
EXPOSE 8080
CMD ["node", "web.js"]
